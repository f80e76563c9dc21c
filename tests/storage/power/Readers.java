import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java consumers of readers.py, all in one JVM. Input: "start NAME TOPIC ASSIGNED KEY=VALUE..." and
 * "stop NAME". ASSIGNED is the number of partitions to assign, or 0 to subscribe. Output: "NAME PARTITION
 * VALUE" for each record, and "NAME ended".
 */
public class Readers extends Thread {
    private final String[] words;
    private volatile boolean stopping;

    Readers(String[] words) {
        this.words = words;
        setDaemon(true);
    }

    @Override
    public void run() {
        String name = words[1], topic = words[2];
        int assigned = Integer.parseInt(words[3]);
        Map<String, Object> settings = new HashMap<>();
        for (int i = 4; i < words.length; i++)
            settings.put(words[i].split("=")[0], words[i].split("=")[1]);

        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (assigned > 0)
                consumer.assign(IntStream.range(0, assigned).mapToObj(i -> new TopicPartition(topic, i)).toList());
            else
                consumer.subscribe(List.of(topic));

            while (!stopping)
                for (var record : consumer.poll(Duration.ofMillis(50)))
                    System.out.println(name + " " + record.partition() + " " + record.value());
        } finally {
            System.out.println(name + " ended");
        }
    }

    public static void main(String[] arguments) {
        Map<String, Readers> readers = new HashMap<>();
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words -> {
            if (words[0].equals("start"))
                readers.computeIfAbsent(words[1], name -> new Readers(words)).start();
            else
                readers.remove(words[1]).stopping = true;
        });
    }
}
