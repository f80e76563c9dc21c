import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Apache Kafka's Java client as a steady client (README.md): Steady BOOTSTRAP TOPIC. */
public class Steady {
    static final Set<String> members = ConcurrentHashMap.newKeySet();
    static String bootstrap, topic;

    public static void main(String[] arguments) throws IOException {
        bootstrap = arguments[0];
        topic = arguments[1];
        var settings = settingsWith(Map.of());
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());

        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            String[] words = line.split(" ");
            switch (words[0]) {
                case "send" -> send(producer, Integer.parseInt(words[1]), words[2]);
                case "join" -> {
                    members.add(words[1]);
                    new Thread(() -> consume(words[1], words[2], words[3])).start();
                }
                case "leave" -> members.remove(words[1]);
                default -> throw new IllegalArgumentException(line);
            }
        }
        System.exit(0);
    }

    static Map<String, Object> settingsWith(Map<String, Object> own) {
        var settings = new HashMap<>(own);
        settings.put("bootstrap.servers", bootstrap);
        if (System.getenv("PLAIN_USER") != null) {
            String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";";
            settings.putAll(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", "PLAIN",
                    "sasl.jaas.config", login.formatted(System.getenv("PLAIN_USER"), System.getenv("PLAIN_PASSWORD")),
                    "ssl.truststore.type", "PEM", "ssl.truststore.location", System.getenv("SSL_CERT_FILE")));
        }

        String tokenUrl = System.getenv("OAUTH_TOKEN_URL"), module = "org.apache.kafka.common.security.oauthbearer";
        if (tokenUrl == null) return settings;

        System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);
        settings.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER",
                "sasl.login.callback.handler.class", module + ".OAuthBearerLoginCallbackHandler",
                "sasl.oauthbearer.token.endpoint.url", tokenUrl,
                "sasl.oauthbearer.client.credentials.client.id", System.getenv("OAUTH_CLIENT_ID"),
                "sasl.oauthbearer.client.credentials.client.secret", System.getenv("OAUTH_CLIENT_SECRET"),
                "sasl.jaas.config", module + ".OAuthBearerLoginModule required ssl.truststore.type=\"PEM\" "
                        + "ssl.truststore.location=\"" + System.getenv("OAUTH_CA_FILE") + "\";"));
        return settings;
    }

    static void say(String format, Object... values) {
        System.out.println(format.formatted(values).replace('\n', ' '));
    }

    static void send(KafkaProducer<String, String> producer, int partition, String value) {
        producer.send(new ProducerRecord<>(topic, partition, null, value), (stored, error) -> {
            if (error == null) say("acked %d %d %s", partition, stored.offset(), value);
            else say("error producer %s", error);
        });
    }

    static void consume(String member, String group, String protocol) {
        var settings = settingsWith(Map.of("group.id", group, "group.protocol", protocol,
                "enable.auto.commit", "false", "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
                @Override public void onPartitionsAssigned(Collection<TopicPartition> places) {
                    say("assigned %s", group);
                }
                @Override public void onPartitionsRevoked(Collection<TopicPartition> places) {}
            });

            while (members.contains(member)) {
                try {
                    readAndCommit(consumer, group);
                } catch (KafkaException error) {
                    say("error %s %s", group, error);
                }
            }
        }
    }

    static void readAndCommit(KafkaConsumer<String, String> consumer, String group) {
        Map<TopicPartition, OffsetAndMetadata> ends = new HashMap<>();
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
            say("read %s %d %d %s", group, record.partition(), record.offset(), record.value());
            ends.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
        }
        if (ends.isEmpty()) return;

        consumer.commitSync(ends);
        ends.forEach((place, end) -> say("committed %s %d %d", group, place.partition(), end.offset()));
    }
}
