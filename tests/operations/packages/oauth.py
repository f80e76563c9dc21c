"""Whether a package can load the keys of an OAuth provider. ldd does not show libcurl, which is loaded later."""


def curl_of(root, program):
    """The path of the libcurl that has tried to connect to a closed port. The script starts a server."""
    done = root.run(f"""cd "$(mktemp -d)"
        {program} --bind-addr=127.0.0.1:0 --iggy-listen-addr=off --http-addr=off --sasl-enabled \\
            --sasl-oauthbearer-jwks-endpoint-url=https://127.0.0.1:1/keys --sasl-oauthbearer-expected-issuer=a \\
            --sasl-oauthbearer-expected-audience=b 2> log &
        until grep -q "Failed to connect" log; do kill -0 $!; sleep 0.1; done
        grep -m1 -o '/.*libcurl.*' /proc/$!/maps
        kill $!
        wait $!""")
    return done.stdout.strip()
