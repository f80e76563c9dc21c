"""Records the results of Apache's server, whose program IGGY_SERVER names, for the seeds of ./test --all.
The gateway in front of it is IGGY_KAFKA_BIN, or that of build/release."""

import tempfile

from tests.server.iggy.differential import recording


def main() -> None:
    for seed in recording.RECORDED:
        with tempfile.TemporaryDirectory(prefix="differential-") as folder:
            results = recording.record(seed, recording.CALLS, f"{folder}/apache")
        recording.write(recording.path_of(recording.FOLDER, seed), results)


if __name__ == "__main__":
    main()
