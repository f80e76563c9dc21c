//! What Apache's SDK for Iggy 0.10 reaches as a producer, for bench/modes/commits.py to compare with:
//!
//!   sdk-producer ADDRESS USER PASSWORD TOPIC PARTITIONS COUNT SIZE BATCH
//!
//! Sends at least COUNT messages to a topic of the stream `kafka`. All partitions have a send in flight at
//! the same time; the SDK allows one for each. Prints `n=MESSAGES seconds=SECONDS`.

use std::error::Error;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures_util::future::try_join_all;
use iggy::prelude::*;

/// Sends `rounds` batches to each partition. Like a Kafka producer, it copies each value into a new message.
async fn send(
    client: &IggyClient,
    topic: &str,
    partitions: u32,
    values: &[&[u8]],
    rounds: usize,
) -> Result<(), IggyError> {
    let (stream, topic) = (&Identifier::named("kafka")?, &Identifier::named(topic)?);
    let message = |value: &&[u8]| IggyMessage::builder().payload(Bytes::copy_from_slice(value)).build();
    let sends = (0..partitions).map(|partition| async move {
        for _ in 0..rounds {
            let batch = &mut values.iter().map(message).collect::<Result<Vec<_>, _>>()?;
            client.send_messages(stream, topic, &Partitioning::partition_id(partition), batch).await?;
        }
        Ok(())
    });
    try_join_all(sends).await.map(drop)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, user, password, topic, partitions, count, size, batch] = &arguments[..] else {
        return Err("usage: sdk-producer ADDRESS USER PASSWORD TOPIC PARTITIONS COUNT SIZE BATCH".into());
    };
    let (partitions, count, batch): (usize, usize, usize) = (partitions.parse()?, count.parse()?, batch.parse()?);

    let config = TcpClientConfig { server_address: address.clone(), nodelay: true, ..Default::default() };
    let client = IggyClient::new(ClientWrapper::Tcp(TcpClient::create(Arc::new(config))?));
    client.connect().await?;
    client.login_user(user, password).await?;

    // Routes and connections are ready before the clock starts.
    let value = vec![b'x'; size.parse()?];
    let values = vec![value.as_slice(); batch];
    send(&client, topic, partitions.try_into()?, &values, 1).await?;

    let rounds = count.div_ceil(partitions * batch);
    let start = Instant::now();
    send(&client, topic, partitions.try_into()?, &values, rounds).await?;
    println!("n={} seconds={:.4}", rounds * partitions * batch, start.elapsed().as_secs_f64());
    Ok(())
}
