import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/**
 * The clients of the headline rows: Kafka's Java clients, with prepared records of keyed JSON. Each input line is a
 * command, and gets one line of key=value, or "error" and the reason. TOPIC is BOOTSTRAP NAME PARTITIONS.
 *
 * <pre>
 * fill TOPIC RECORDS SETTING=VALUE...   writes RECORDS records
 * drain TOPIC RECORDS SECONDS           a new consumer reads from the beginning, until one of the limits
 * follow TOPIC RECORDS                  starts a consumer, which a producer without a rate leads by at most RECORDS
 * produce TOPIC RATE SETTING=VALUE...   starts a producer; RATE is records per second, and 0 is no limit
 * count                                 the records that were acknowledged and consumed until now
 * begin                                 the same, and discards the delays until now
 * stop                                  ends both clients when all records have arrived; the delays in ms
 * </pre>
 *
 * A delay begins at the time at which a record was planned, so it includes the wait of a blocked producer.
 * An error ends the clients, and leaves the JVM usable.
 */
public class Clients {
    private static final int VALUE_BYTES = 1000, PREPARED = 50_000;
    private static final long MS = 1_000_000, PATIENCE = 60_000 * MS;
    private static final Duration POLL = Duration.ofMillis(100);

    private static final String HEAD = "{\"planned\":\"";
    private static final int STAMP_DIGITS = 16; // after HEAD, each with 4 bits of the planned time
    private static final byte[][] KEYS = new byte[PREPARED][], VALUES = new byte[PREPARED][];

    private record Topic(String bootstrap, String name, int partitions) {}

    /** A histogram whose buckets are 1 % wide. */
    private static final class Delays {
        private final AtomicLongArray counts = new AtomicLongArray(3000);

        void add(long planned) {
            counts.incrementAndGet((int) (100 * Math.log(Math.max(1, System.nanoTime() - planned))));
        }

        /** 0 without any delay. */
        double quantileMs(double share) {
            double left = share * IntStream.range(0, counts.length()).mapToLong(counts::get).sum();
            int bucket = -1;
            while (left > 0) {
                left -= counts.get(++bucket);
            }
            return bucket < 0 ? 0 : Math.exp((bucket + 0.5) / 100) / MS;
        }
    }

    /** The clients that run in the background, each with its own thread. */
    private static final class Load {
        final AtomicLong acknowledged = new AtomicLong();
        volatile long consumed, sent = Long.MAX_VALUE; // sent is set when the producer has ended
        volatile long end = Long.MAX_VALUE; // no record is planned for this time or later
        volatile Delays toAcknowledgement = new Delays(), toConsumer = new Delays();
        volatile boolean hasStamps;
        volatile Throwable failure;
        long aheadMax = Long.MAX_VALUE; // records by which the producer may lead
        Thread producer, consumer;

        final Callback note = (place, error) -> {
            if (error != null) {
                failure = error;
            }
            acknowledged.incrementAndGet();
        };

        Thread start(Runnable work) {
            var thread = new Thread(work);
            thread.setUncaughtExceptionHandler((ended, error) -> failure = error);
            thread.setDaemon(true);
            thread.start();
            return thread;
        }

        void check() {
            if (failure != null) {
                throw new IllegalStateException(failure);
            }
        }
    }

    // ---- records ----

    private static String order(Random dice, int customer) {
        var states = List.of("created", "paid", "shipped", "delivered");
        var json = new StringBuilder(HEAD + "a".repeat(STAMP_DIGITS) + "\",\"order\":" + (dice.nextLong() >>> 24)
                + ",\"customer\":" + customer + ",\"state\":\"" + states.get(dice.nextInt(4)) + "\",\"lines\":[");
        while (json.length() < VALUE_BYTES - 100) {
            json.append("{\"article\":").append(dice.nextInt(100_000)).append(",\"quantity\":")
                    .append(1 + dice.nextInt(5)).append(",\"cents\":").append(dice.nextInt(20_000))
                    .append(",\"currency\":\"EUR\"},");
        }
        json.setLength(json.length() - 1);

        json.append("],\"trace\":\"");
        while (json.length() < VALUE_BYTES - 2) {
            json.append(Character.forDigit(dice.nextInt(16), 16));
        }
        return json + "\"}";
    }

    private static void prepare() {
        var dice = new Random(1);
        for (int i = 0; i < PREPARED; i++) {
            int customer = dice.nextInt(1_000_000);
            KEYS[i] = ("customer-" + customer).getBytes(StandardCharsets.UTF_8);
            VALUES[i] = order(dice, customer).getBytes(StandardCharsets.UTF_8);
            assert VALUES[i].length == VALUE_BYTES;
        }
    }

    private static ProducerRecord<byte[], byte[]> prepared(Topic topic, long number) {
        int at = (int) (number % PREPARED);
        return new ProducerRecord<>(topic.name, KEYS[at], VALUES[at]);
    }

    private static ProducerRecord<byte[], byte[]> stamped(Topic topic, long number, long planned) {
        int at = (int) (number % PREPARED);
        byte[] value = VALUES[at].clone();
        for (int i = 0; i < STAMP_DIGITS; i++) {
            value[HEAD.length() + i] = (byte) ('a' + (planned >>> 4 * i & 15));
        }
        return new ProducerRecord<>(topic.name, KEYS[at], value);
    }

    private static long stampOf(ByteBuffer value) {
        long planned = 0;
        for (int i = 0; i < STAMP_DIGITS; i++) {
            planned |= (long) (value.get(value.position() + HEAD.length() + i) - 'a') << 4 * i;
        }
        return planned;
    }

    // ---- producers ----

    /** It has the topic's metadata. */
    private static KafkaProducer<byte[], byte[]> producer(Topic topic, List<String> settings) {
        var all = new HashMap<String, Object>(Map.of("bootstrap.servers", topic.bootstrap));
        settings.forEach(setting -> all.put(setting.split("=")[0], setting.split("=")[1]));

        var producer = new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic.name);
        return producer;
    }

    private static long sendFreely(Load load, KafkaProducer<byte[], byte[]> producer, Topic topic, long count) {
        long sent = 0;
        while (sent < count && load.end == Long.MAX_VALUE && load.failure == null) {
            if (sent - load.consumed > load.aheadMax) {
                LockSupport.parkNanos(5 * MS);
            } else {
                producer.send(prepared(topic, sent++), load.note);
            }
        }
        return sent;
    }

    /** Plans the records in steps of one millisecond, and never skips a step. */
    private static long sendAtRate(Load load, KafkaProducer<byte[], byte[]> producer, Topic topic, long rate) {
        long start = System.nanoTime(), sent = 0;
        for (long step = 1; start + step * MS < load.end && load.failure == null; step++) {
            long planned = start + step * MS;
            while (System.nanoTime() < planned) {
                LockSupport.parkNanos(planned - System.nanoTime());
            }

            Callback note = (place, error) -> {
                load.toAcknowledgement.add(planned);
                load.note.onCompletion(place, error);
            };
            while (sent < step * rate / 1000) {
                producer.send(stamped(topic, sent++, planned), note);
            }
        }
        return sent;
    }

    private static String fill(Topic topic, long records, List<String> settings) {
        var load = new Load();
        try (var producer = producer(topic, settings)) {
            sendFreely(load, producer, topic, records);
        }
        load.check();
        return "acknowledged=" + load.acknowledged;
    }

    private static String produce(Load load, Topic topic, long rate, List<String> settings) {
        var producer = producer(topic, settings);
        load.hasStamps = rate > 0;
        load.producer = load.start(() -> {
            try {
                load.sent = rate > 0 ? sendAtRate(load, producer, topic, rate)
                        : sendFreely(load, producer, topic, Long.MAX_VALUE);
            } finally {
                producer.close(Duration.ofNanos(load.failure == null ? PATIENCE : 0));
            }
        });
        return "";
    }

    // ---- consumers ----

    /** A consumer with default settings, which reads from offset 0, and fails if it does not get each offset. */
    private static final class Reader implements AutoCloseable {
        private final KafkaConsumer<ByteBuffer, ByteBuffer> consumer;
        private final long[] next;
        private long lastArrival = System.nanoTime();

        Reader(Topic topic) {
            consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", topic.bootstrap),
                    new ByteBufferDeserializer(), new ByteBufferDeserializer());
            next = new long[topic.partitions];

            var partitions = IntStream.range(0, next.length).mapToObj(i -> new TopicPartition(topic.name, i)).toList();
            consumer.assign(partitions);
            consumer.endOffsets(partitions); // connects to the leader
            partitions.forEach(partition -> consumer.seek(partition, 0));
        }

        /** The number of records. If load is not null and its records have stamps, it gets their delays. */
        int poll(Load load) {
            var records = consumer.poll(POLL);
            for (var record : records) {
                if (record.offset() != next[record.partition()]++ || record.value().remaining() != VALUE_BYTES) {
                    throw new IllegalStateException("a wrong record at offset " + record.offset());
                }
                if (load != null && load.hasStamps) {
                    load.toConsumer.add(stampOf(record.value()));
                }
            }

            if (!records.isEmpty()) {
                lastArrival = System.nanoTime();
            } else if (System.nanoTime() - lastArrival > PATIENCE) {
                throw new IllegalStateException("the consumer gets no more records");
            }
            return records.count();
        }

        double wireBytes() {
            return consumer.metrics().values().stream()
                    .filter(metric -> metric.metricName().group().equals("consumer-metrics"))
                    .filter(metric -> metric.metricName().name().equals("incoming-byte-total"))
                    .mapToDouble(metric -> (double) metric.metricValue()).sum();
        }

        /** A normal close would wait for the fetch that the server holds back. */
        @Override
        public void close() {
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }

    private static String drain(Topic topic, long records, double seconds) {
        try (var reader = new Reader(topic)) {
            long start = System.nanoTime(), seen = 0;
            while (seen == 0 || seen < records && System.nanoTime() - start < seconds * 1e9) {
                seen += reader.poll(null);
            }
            return "consumed=" + seen + " seconds=" + (System.nanoTime() - start) / 1e9 + " wire=" + reader.wireBytes();
        }
    }

    private static String follow(Load load, Topic topic, long aheadMax) {
        var reader = new Reader(topic);
        load.aheadMax = aheadMax;
        load.consumer = load.start(() -> {
            try (reader) {
                while (load.consumed < load.sent && load.failure == null) {
                    load.consumed += reader.poll(load);
                }
            }
        });
        return "";
    }

    // ---- commands ----

    private static String count(Load load) {
        load.check();
        return "acknowledged=" + load.acknowledged + " consumed=" + load.consumed + " seconds=" + System.nanoTime() / 1e9;
    }

    private static String begin(Load load) {
        load.toAcknowledgement = new Delays();
        load.toConsumer = new Delays();
        return count(load);
    }

    private static String stop(Load load) throws InterruptedException {
        load.end = System.nanoTime();
        if (load.producer == null) {
            load.sent = 0;
        }
        for (Thread thread : new Thread[] {load.producer, load.consumer}) {
            if (thread != null) {
                thread.join();
            }
        }

        load.check();
        if (load.consumer != null && load.consumed != load.sent) {
            throw new IllegalStateException(load.consumed + " records have arrived, but " + load.sent + " were sent");
        }
        return "p50=" + load.toConsumer.quantileMs(0.5) + " p99=" + load.toConsumer.quantileMs(0.99) + " p99.9="
                + load.toConsumer.quantileMs(0.999) + " acknowledgement_p50=" + load.toAcknowledgement.quantileMs(0.5)
                + " acknowledgement_p99=" + load.toAcknowledgement.quantileMs(0.99);
    }

    private static String execute(Load load, List<String> words) throws InterruptedException {
        var topic = words.size() < 4 ? null : new Topic(words.get(1), words.get(2), Integer.parseInt(words.get(3)));
        long number = words.size() < 5 ? 0 : Long.parseLong(words.get(4));
        var rest = words.stream().skip(5).toList();

        return switch (words.get(0)) {
            case "fill" -> fill(topic, number, rest);
            case "drain" -> drain(topic, number, Double.parseDouble(rest.get(0)));
            case "follow" -> follow(load, topic, number);
            case "produce" -> produce(load, topic, number, rest);
            case "count" -> count(load);
            case "begin" -> begin(load);
            case "stop" -> stop(load);
            default -> throw new IllegalArgumentException(words.get(0));
        };
    }

    public static void main(String[] arguments) {
        prepare();

        var load = new Load();
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            var words = List.of(input.nextLine().split(" "));
            try {
                System.out.println(execute(load, words));
            } catch (Exception error) {
                load.failure = error;
                System.out.println("error " + error.toString().replace('\n', ' '));
                load = new Load();
            }
            if (words.get(0).equals("stop")) {
                load = new Load();
            }
        }
    }
}
