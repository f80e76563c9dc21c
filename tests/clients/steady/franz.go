// franz-go as a steady client (README.md): steady-franz BOOTSTRAP TOPIC
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func token(ctx context.Context) (oauth.Auth, error) {
	body := strings.NewReader("grant_type=client_credentials")
	request := must(http.NewRequestWithContext(ctx, "POST", os.Getenv("OAUTH_TOKEN_URL"), body))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth(os.Getenv("OAUTH_CLIENT_ID"), os.Getenv("OAUTH_CLIENT_SECRET"))

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return oauth.Auth{}, err
	}
	defer response.Body.Close()

	var granted struct {
		Token string `json:"access_token"`
	}
	err = json.NewDecoder(response.Body).Decode(&granted)
	return oauth.Auth{Token: granted.Token}, err
}

func open(options ...kgo.Opt) *kgo.Client {
	if os.Getenv("OAUTH_TOKEN_URL") != "" {
		options = append(options, kgo.SASL(oauth.Oauth(token)))
	}
	if user := os.Getenv("PLAIN_USER"); user != "" { // Go trusts SSL_CERT_FILE by itself
		login := plain.Auth{User: user, Pass: os.Getenv("PLAIN_PASSWORD")}
		options = append(options, kgo.DialTLS(), kgo.SASL(login.AsMechanism()))
	}
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(os.Args[1], ",")...))...))
}

func delivered(record *kgo.Record, err error) {
	if err != nil {
		fmt.Println("error producer", err)
		return
	}
	fmt.Println("acked", record.Partition, record.Offset, string(record.Value))
}

func consume(membership context.Context, group, protocol string) {
	assigned := func(context.Context, *kgo.Client, map[string][]int32) { fmt.Println("assigned", group) }

	// Without BlockRebalanceOnPoll, the member could commit a partition that it no longer has.
	options := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics(os.Args[2]), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.OnPartitionsAssigned(assigned)}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	client := open(options...)
	defer client.CloseAllowingRebalance()

	for {
		fetches := client.PollFetches(membership)
		if membership.Err() != nil {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("error", group, err) })
		readAndCommit(client, group, fetches.Records())
		client.AllowRebalance()
	}
}

func readAndCommit(client *kgo.Client, group string, records []*kgo.Record) {
	ends := map[int32]int64{}
	for _, record := range records {
		fmt.Println("read", group, record.Partition, record.Offset, string(record.Value))
		ends[record.Partition] = record.Offset + 1
	}

	if err := client.CommitRecords(context.Background(), records...); err != nil {
		fmt.Println("error", group, err)
		return
	}
	for partition, end := range ends {
		fmt.Println("committed", group, partition, end)
	}
}

func main() {
	now := func() string { return time.Now().Format("15:04:05.000 ") }
	producer := open(kgo.DefaultProduceTopic(os.Args[2]), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, now)))
	leave := map[string]context.CancelFunc{}

	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		switch words := strings.Fields(in.Text()); words[0] {
		case "send":
			record := &kgo.Record{Partition: int32(must(strconv.Atoi(words[1]))), Value: []byte(words[2])}
			producer.Produce(context.Background(), record, delivered)
		case "join":
			membership, cancel := context.WithCancel(context.Background())
			leave[words[1]] = cancel
			go consume(membership, words[2], words[3])
		case "leave":
			leave[words[1]]()
		default:
			panic(in.Text())
		}
	}
}
