import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's Java clients with their default settings. One JVM serves all runs, so its code stays compiled.
 * Each input line is a run, and TOPICS are separated by commas:
 *
 * <pre>
 * consume BOOTSTRAP TOPICS PARTITIONS SECONDS RECORDS   from the beginning, until the time or RECORDS are over
 * trickle BOOTSTRAP TOPICS PARTITIONS SECONDS RATE      single records to a consumer of all partitions
 * </pre>
 *
 * A run prints "start" when its clients are ready, then its figures as key=value, and "end" when its clients
 * are closed. Any error ends the JVM with status 1.
 */
public class Clients {
    private static final Duration POLL = Duration.ofSeconds(30);
    private static final int LEAD_IN_RECORDS = 10;
    private static final int STRIDE = 1009; // a prime, so a trickle visits partitions all over the list

    private static final Callback CHECK = (place, error) -> {
        if (error != null) {
            fail(error);
        }
    };

    private record Run(String bootstrap, List<TopicPartition> partitions, long nanos, int number) {}

    private static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    private static long start() {
        System.out.println("start");
        return System.nanoTime();
    }

    private static void report(long records, long start, String more) {
        System.out.println("records=" + records + " seconds=" + (System.nanoTime() - start) / 1e9 + more);
    }

    private static KafkaProducer<byte[], byte[]> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
    }

    private static KafkaConsumer<byte[], byte[]> consumer(Run run, boolean atEnd) {
        var bytes = new ByteArrayDeserializer();
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", run.bootstrap), bytes, bytes);
        consumer.assign(run.partitions);

        var offsets = atEnd ? consumer.endOffsets(run.partitions) : consumer.beginningOffsets(run.partitions);
        offsets.forEach(consumer::seek);
        return consumer;
    }

    /** A normal close would wait for the fetch that the server holds back. */
    private static void close(KafkaConsumer<?, ?> consumer) {
        consumer.close(CloseOptions.timeout(Duration.ZERO));
    }

    private static void consume(Run run) {
        var consumer = consumer(run, false);

        long start = start();
        long seen = 0;
        while (seen < run.number && System.nanoTime() - start < run.nanos) {
            int count = consumer.poll(POLL).count();
            if (count == 0) {
                throw new IllegalStateException("only " + seen + " records have arrived");
            }
            seen += count;
        }
        report(seen, start, "");
        close(consumer);
    }

    /** Sends at a fixed rate, however slow the consumer is. Each value is the time at which it was sent. */
    private static void sendStamps(Run run, KafkaProducer<byte[], byte[]> producer, int count) {
        long start = System.nanoTime();
        for (int i = 0; i < count; i++) {
            LockSupport.parkNanos(start + (i + 1) * 1_000_000_000L / run.number - System.nanoTime());

            var to = run.partitions.get(i * STRIDE % run.partitions.size());
            byte[] stamp = ByteBuffer.allocate(Long.BYTES).putLong(System.nanoTime()).array();
            producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, stamp), CHECK);
        }
    }

    /** The sorted delays of `count` records, in nanoseconds. */
    private static long[] delays(Run run, KafkaProducer<byte[], byte[]> producer,
            KafkaConsumer<byte[], byte[]> consumer, int count) throws InterruptedException {
        var sender = new Thread(() -> sendStamps(run, producer, count));
        sender.start();

        long[] delays = new long[count];
        for (int seen = 0; seen < count;) {
            var records = consumer.poll(POLL);
            if (records.isEmpty()) {
                throw new IllegalStateException("only " + seen + " records have arrived");
            }
            for (var record : records) {
                delays[seen++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
            }
        }

        sender.join();
        Arrays.sort(delays);
        return delays;
    }

    private static void trickle(Run run) throws Exception {
        var consumer = consumer(run, true);
        try (var producer = producer(Map.of("bootstrap.servers", run.bootstrap, "linger.ms", 0))) {
            run.partitions.stream().map(TopicPartition::topic).distinct().forEach(producer::partitionsFor);
            delays(run, producer, consumer, LEAD_IN_RECORDS);

            long start = start();
            long[] delays = delays(run, producer, consumer, (int) Math.ceil(run.nanos / 1e9 * run.number));
            report(delays.length, start, " ms=" + delays[delays.length / 2] / 1e6);
        }
        close(consumer);
    }

    private static Run parse(String[] words) {
        var partitions = new ArrayList<TopicPartition>();
        for (String topic : words[2].split(",")) {
            for (int partition = 0; partition < Integer.parseInt(words[3]); partition++) {
                partitions.add(new TopicPartition(topic, partition));
            }
        }
        return new Run(words[1], partitions, (long) (Double.parseDouble(words[4]) * 1e9), Integer.parseInt(words[5]));
    }

    public static void main(String[] arguments) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));

        for (var input = new Scanner(System.in); input.hasNextLine();) {
            String[] words = input.nextLine().split(" ");
            try {
                switch (words[0]) {
                    case "consume" -> consume(parse(words));
                    case "trickle" -> trickle(parse(words));
                    default -> throw new IllegalArgumentException(words[0]);
                }
            } catch (Exception error) {
                fail(error);
            }
            System.out.println("end");
        }
    }
}
