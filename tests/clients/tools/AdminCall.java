import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.utils.Utils;

/**
 * AdminCall --bootstrap-server ADDRESS --command-config FILE CALL [TYPE:NAME]
 *
 * Prints the result of one reading call of Kafka's AdminClient, about the topic tt or the group gg.
 */
public class AdminCall {
    static final List<String> TOPICS = List.of("tt"), GROUPS = List.of("gg");
    static final TopicPartition PARTITION = new TopicPartition("tt", 0);

    public static void main(String[] words) throws Exception {
        var settings = Utils.loadProps(words[3]);
        settings.put("bootstrap.servers", words[1]);
        settings.put("enable.metrics.push", words[4].equals("clientInstanceId"));

        try (var admin = Admin.create(settings)) {
            var result = call(admin, words[4], words[words.length - 1].split(":", -1));
            System.out.println(result instanceof KafkaFuture<?> future ? future.get() : result);
        }
    }

    static TopicDescription topic(Admin admin) throws Exception {
        return admin.describeTopics(TOPICS).allTopicNames().get().get("tt");
    }

    static List<Long> offsets(Admin admin) throws Exception {
        var found = new ArrayList<Long>();
        for (var spec : List.of(OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.maxTimestamp(),
                OffsetSpec.earliestLocal(), OffsetSpec.latestTiered(), OffsetSpec.forTimestamp(1)))
            found.add(admin.listOffsets(Map.of(PARTITION, spec)).partitionResult(PARTITION).get().offset());
        return found;
    }

    @SuppressWarnings("removal")
    static Object call(Admin admin, String name, String[] resource) throws Exception {
        return switch (name) {
            case "listTopics" -> admin.listTopics().names();
            case "describeTopics" -> topic(admin);
            case "describeTopicsById" -> admin.describeTopics(
                TopicCollection.ofTopicIds(List.of(topic(admin).topicId()))).allTopicIds();
            case "describeCluster" -> admin.describeCluster(
                new DescribeClusterOptions().includeAuthorizedOperations(true)).authorizedOperations();
            case "describeConfigs" -> admin.describeConfigs(
                List.of(new ConfigResource(ConfigResource.Type.valueOf(resource[0]), resource[1]))).all();
            case "describeLogDirs" -> admin.describeLogDirs(List.of(1)).allDescriptions();
            case "describeReplicaLogDirs" -> admin.describeReplicaLogDirs(List.of(
                new TopicPartitionReplica("tt", 0, topic(admin).partitions().get(0).leader().id()))).all();
            case "describeConsumerGroups" -> admin.describeConsumerGroups(GROUPS).all();
            case "describeClassicGroups" -> admin.describeClassicGroups(GROUPS).all();
            case "listConsumerGroups" -> admin.listConsumerGroups().all();
            case "listGroups" -> admin.listGroups().all();
            case "listConsumerGroupOffsets" -> admin.listConsumerGroupOffsets("gg").all();
            case "listStreamsGroupOffsets" -> admin.listStreamsGroupOffsets(
                Map.of("gg", new ListStreamsGroupOffsetsSpec())).all();
            case "listPartitionReassignments" -> admin.listPartitionReassignments().reassignments();
            case "listOffsets" -> offsets(admin);
            case "describeClientQuotas" -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities();
            case "describeUserScramCredentials" -> admin.describeUserScramCredentials().all();
            case "describeFeatures" -> admin.describeFeatures().featureMetadata();
            case "describeMetadataQuorum" -> admin.describeMetadataQuorum().quorumInfo();
            case "describeProducers" -> admin.describeProducers(List.of(PARTITION)).all();
            case "describeTransactions" -> admin.describeTransactions(GROUPS).all();
            case "listTransactions" -> admin.listTransactions().all();
            case "listConfigResources" -> admin.listConfigResources().all().get().stream()
                .map(one -> one.type() + ":" + one.name()).sorted().toList();
            case "listClientMetricsResources" -> admin.listClientMetricsResources().all();
            case "clientInstanceId" -> admin.clientInstanceId(Duration.ofMillis(100));
            default -> throw new IllegalArgumentException(name);
        };
    }
}
