//! producer.py and consumer.py in Rust, with the same arguments, input and output:
//!
//!   cargo run -- produce iggy://USER:PASSWORD@HOST:PORT TOPIC java|librdkafka|sarama|platformatic [HEADER=VALUE]...
//!   cargo run -- consume iggy://USER:PASSWORD@HOST:PORT TOPIC [PARTITION:OFFSET]...

use std::collections::BTreeMap;
use std::error::Error;
use std::io::Write;

use bytes::Bytes;
use iggy::prelude::*;

type Outcome<T> = Result<T, Box<dyn Error>>;

struct Topic {
    client: IggyClient,
    stream: Identifier,
    name: Identifier,
    partitions: u32,
}

/// All 32 bits of MurmurHash2, with Kafka's seed.
fn murmur2(key: &[u8]) -> u32 {
    const FACTOR: u32 = 0x5bd1_e995;
    let mut state = 0x9747_b28c ^ key.len() as u32;
    for chunk in key.chunks(4) {
        let word = chunk.iter().rev().fold(0u32, |word, &byte| (word << 8) | u32::from(byte));
        state = if chunk.len() == 4 {
            let word = word.wrapping_mul(FACTOR);
            state.wrapping_mul(FACTOR) ^ (word ^ (word >> 24)).wrapping_mul(FACTOR)
        } else {
            (state ^ word).wrapping_mul(FACTOR)
        };
    }

    state = (state ^ (state >> 13)).wrapping_mul(FACTOR);
    state ^ (state >> 15)
}

/// The absolute value of FNV-1a, read as a signed number of 32 bits.
fn fnv1a_absolute(key: &[u8]) -> u32 {
    let hash = key.iter().fold(0x811c_9dc5_u32, |state, &byte| (state ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    (hash as i32).unsigned_abs()
}

/// The hash of librdkafka's default partitioner.
fn crc32(key: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
    !key.iter().fold(u32::MAX, |crc, &byte| (0..8).fold(crc ^ u32::from(byte), shift))
}

/// The SDK refuses a key or a header value that does not have 1 to 255 bytes.
fn message_of(key: &str, value: Option<&str>, headers: &[(&str, &str)]) -> Outcome<IggyMessage> {
    let mut fields = vec![("kafka.v".to_owned(), "\x01"), ("kafka.key".to_owned(), key)];
    fields.extend(headers.iter().map(|&(name, value)| (format!("kafka.h.{name}"), value)));
    let payload = value.filter(|value| !value.is_empty());
    if payload.is_none() {
        fields.push(("kafka.value".to_owned(), if value.is_none() { "null" } else { "empty" }));
    }

    let mut user_headers = BTreeMap::new();
    for (name, value) in fields {
        user_headers.insert(HeaderKey::try_from(name)?, HeaderValue::try_from(value.as_bytes())?);
    }
    let payload = Bytes::from(payload.unwrap_or("\0").to_owned());
    Ok(IggyMessage::builder().payload(payload).user_headers(user_headers).build()?)
}

async fn produce(topic: &Topic, arguments: &[String]) -> Outcome<()> {
    let hash_of: fn(&[u8]) -> u32 = match arguments.first().map(String::as_str) {
        Some("java") => |key| murmur2(key) & 0x7fff_ffff,
        Some("librdkafka") => crc32,
        Some("sarama") => fnv1a_absolute,
        Some("platformatic") => murmur2,
        _ => return Err("the partitioner is one of java, librdkafka, sarama, platformatic".into()),
    };
    let headers = arguments[1..].iter().map(|pair| pair.split_once('=').ok_or("a header is NAME=VALUE"));
    let headers = headers.collect::<Result<Vec<_>, _>>()?;

    for line in std::io::stdin().lines() {
        let line = line?;
        let (key, value) = line.split_once(':').map_or((line.as_str(), None), |(key, value)| (key, Some(value)));
        let partition = Partitioning::partition_id(hash_of(key.as_bytes()) % topic.partitions);
        let batch = &mut [message_of(key, value, &headers)?];
        topic.client.send_messages(&topic.stream, &topic.name, &partition, batch).await?;
    }
    Ok(())
}

fn line_of(message: &IggyMessage) -> Outcome<Vec<u8>> {
    let field = |name: &str| -> Outcome<Option<Vec<u8>>> {
        Ok(message.get_user_header(&HeaderKey::try_from(name)?)?.map(|value| value.as_bytes().to_vec()))
    };
    if field("kafka.envelope")?.is_some() {
        return Err(format!("offset {} has an envelope", message.header.offset).into());
    }

    let key = field("kafka.key")?.unwrap_or_default();
    Ok(match field("kafka.value")?.as_deref() {
        Some(b"null") => [&key[..], b"\n"].concat(),
        Some(_) => [&key[..], b":\n"].concat(),
        None => [&key[..], b":", &message.payload[..], b"\n"].concat(),
    })
}

async fn consume(topic: &Topic, arguments: &[String]) -> Outcome<()> {
    let mut committed = BTreeMap::<u32, u64>::new();
    for pair in arguments {
        let (partition, offset) = pair.split_once(':').ok_or("a committed offset is PARTITION:OFFSET")?;
        committed.insert(partition.parse()?, offset.parse()?);
    }

    let consumer = Consumer::new(Identifier::named("example")?);
    for partition in 0..topic.partitions {
        let mut offset = committed.get(&partition).copied().unwrap_or(0); // Kafka commits the offset to read next
        loop {
            let from = PollingStrategy::offset(offset);
            let options = PollOptions { count: 1000, max_wait: IggyDuration::from(0), ..Default::default() };
            let polled = topic.client.poll_messages(&topic.stream, &topic.name, partition, &consumer, &from, options).await?;
            if polled.messages.is_empty() {
                break;
            }

            for message in &polled.messages {
                std::io::stdout().write_all(&line_of(message)?)?;
                offset = message.header.offset + 1;
            }
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [command, url, name, rest @ ..] = &arguments[..] else {
        return Err("usage: produce|consume URL TOPIC ...".into());
    };

    let client = IggyClient::from_connection_string(url)?;
    client.connect().await?;
    let (stream, name) = (Identifier::named("kafka")?, Identifier::named(name)?);
    let partitions = client.get_topic(&stream, &name).await?.ok_or("the topic does not exist")?.partitions_count;

    let topic = Topic { client, stream, name, partitions };
    match command.as_str() {
        "produce" => produce(&topic, rest).await,
        "consume" => consume(&topic, rest).await,
        _ => Err("the command is produce or consume".into()),
    }
}
