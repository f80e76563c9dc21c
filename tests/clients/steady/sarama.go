// sarama as a steady client (README.md): steady-sarama BOOTSTRAP TOPIC
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// With the default of 3, a producer gives up its records after about a second without a broker.
const retries = 1200

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func startProducer(brokers []string) sarama.AsyncProducer {
	config := sarama.NewConfig()
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max, config.Metadata.Retry.Max = retries, retries
	if os.Getenv("IDEMPOTENT") != "" {
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks, config.Net.MaxOpenRequests = sarama.WaitForAll, 1 // idempotence needs both
	}

	producer, err := sarama.NewAsyncProducer(brokers, config)
	check(err)
	go func() {
		for {
			select {
			case record := <-producer.Successes():
				fmt.Println("acked", record.Partition, record.Offset, record.Value)
			case failure := <-producer.Errors():
				fmt.Println("error producer", failure.Err)
			}
		}
	}()
	return producer
}

type member struct {
	client sarama.Client
	group  string
}

func (m member) report(err error) {
	fmt.Println("error", m.group, strings.ReplaceAll(err.Error(), "\n", " "))
}

func (m member) Setup(sarama.ConsumerGroupSession) error {
	fmt.Println("assigned", m.group)
	return nil
}

func (m member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println("read", m.group, record.Partition, record.Offset, string(record.Value))
		if len(claim.Messages()) > 0 || session.Context().Err() != nil {
			continue
		}

		if err := m.commit(session, record); err != nil {
			m.report(err)
			_ = m.client.RefreshCoordinator(m.group) // the next commit reports a failure
		} else {
			fmt.Println("committed", m.group, record.Partition, record.Offset+1)
		}
	}
	return nil
}

// The session's own Commit does not return its result.
func (m member) commit(session sarama.ConsumerGroupSession, last *sarama.ConsumerMessage) error {
	coordinator, err := m.client.Coordinator(m.group)
	if err != nil {
		return err
	}

	request := &sarama.OffsetCommitRequest{Version: 5, ConsumerGroup: m.group, ConsumerID: session.MemberID(),
		ConsumerGroupGeneration: session.GenerationID()}
	request.AddBlock(last.Topic, last.Partition, last.Offset+1, 0, "")
	response, err := coordinator.CommitOffset(request)
	if err != nil {
		_ = coordinator.Close()
		return err
	}

	if code := response.Errors[last.Topic][last.Partition]; code != sarama.ErrNoError {
		return code
	}
	return nil
}

func consume(membership context.Context, brokers []string, topic, group string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false

	client, err := sarama.NewClient(brokers, config)
	check(err)
	defer client.Close()
	consumer, err := sarama.NewConsumerGroupFromClient(group, client)
	check(err)
	defer consumer.Close()

	for m := (member{client, group}); membership.Err() == nil; {
		if err := consumer.Consume(membership, []string{topic}, m); err != nil {
			m.report(err)
			time.Sleep(config.Metadata.Retry.Backoff)
		}
	}
}

func main() {
	sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	producer, members := startProducer(brokers), map[string]context.CancelFunc{}

	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		switch words := strings.Fields(in.Text()); words[0] {
		case "send":
			record := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(words[2])}
			_, err := fmt.Sscan(words[1], &record.Partition)
			check(err)
			producer.Input() <- record
		case "join":
			var membership context.Context
			membership, members[words[1]] = context.WithCancel(context.Background())
			go consume(membership, brokers, topic, words[2])
		case "leave":
			members[words[1]]()
		default:
			log.Fatal(in.Text())
		}
	}
}
