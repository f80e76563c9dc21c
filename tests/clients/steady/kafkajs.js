// KafkaJS as a steady client (README.md): kafkajs.js BOOTSTRAP TOPIC

const { createInterface } = require("node:readline");

const { Kafka, Partitioners, logLevel } = require("kafkajs");

const [bootstrap, topic] = process.argv.slice(2);
const { OAUTH_TOKEN_URL, OAUTH_CLIENT_ID, OAUTH_CLIENT_SECRET } = process.env;
const say = (...words) => console.log(words.join(" ").replaceAll("\n", " "));

async function oauthBearerProvider() {
    const headers = { Authorization: `Basic ${btoa(`${OAUTH_CLIENT_ID}:${OAUTH_CLIENT_SECRET}`)}` };
    const body = new URLSearchParams({ grant_type: "client_credentials" });
    const response = await fetch(OAUTH_TOKEN_URL, { method: "POST", headers, body });
    return { value: (await response.json()).access_token };
}

const kafka = new Kafka({
    brokers: bootstrap.split(","),
    sasl: OAUTH_TOKEN_URL && { mechanism: "oauthbearer", oauthBearerProvider },
    logLevel: logLevel.WARN,
    logCreator: () => (entry) => console.error(JSON.stringify(entry.log)),
});

async function join(group) {
    const consumer = kafka.consumer({ groupId: group });
    consumer.on(consumer.events.GROUP_JOIN, () => say("assigned", group));
    consumer.on(consumer.events.CRASH, ({ payload }) => say("error", group, payload.error));

    async function eachBatch({ batch: { partition, messages } }) {
        for (const { offset, value } of messages) say("read", group, partition, offset, value);

        const offset = String(Number(messages.at(-1).offset) + 1);
        await consumer.commitOffsets([{ topic, partition, offset }]);
        say("committed", group, partition, offset);
    }

    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({ autoCommit: false, eachBatch });
    return consumer;
}

// KafkaJS has no queue of records, so one send follows the other.
async function main() {
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    const members = new Map();
    await producer.connect();

    for await (const line of createInterface({ input: process.stdin })) {
        const [command, first, second] = line.split(" ");
        if (command === "join") members.set(first, join(second));
        if (command === "leave") members.get(first).then((consumer) => consumer.disconnect());
        if (command !== "send") continue;

        await producer.send({ topic, messages: [{ partition: Number(first), value: second }] }).then(
            ([stored]) => say("acked", first, stored.baseOffset, second),
            (error) => say("error producer", error),
        );
    }
    process.exit(0);
}

main();
