// Usage: testcontainers-go IMAGE SCRIPT
//
// Starts the image with Testcontainers' Kafka module, and runs the shell script with the address in BROKER.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, os.Args[1], kafka.WithClusterID("test-cluster"))
	must(err)
	brokers, err := container.Brokers(ctx)
	must(err)

	script := exec.Command("sh", "-ec", os.Args[2])
	script.Env = append(os.Environ(), "BROKER="+brokers[0])
	script.Stdout, script.Stderr = os.Stdout, os.Stderr
	must(script.Run())

	must(container.Terminate(ctx))
}
