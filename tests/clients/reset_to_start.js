// KafkaJS's way to reset a group: reset_to_start.js BOOTSTRAP GROUP TOPIC. Prints the group's offset in partition 0.

const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, groupId, topic] = process.argv.slice(2);

async function main() {
  const admin = new Kafka({ brokers: [bootstrap], logLevel: logLevel.ERROR }).admin();
  await admin.connect();
  await admin.resetOffsets({ groupId, topic, earliest: true });
  const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic], resolveOffsets: true });
  console.log(partitions[0].offset);
  await admin.disconnect();
}

main();
