// kfake FOLDER: one broker of franz-go's kfake on 127.0.0.1, which syncs each write to this folder.
// It prints its address, and runs until it is killed.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: kfake FOLDER")
	}

	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(os.Args[1]), kfake.SyncWrites())
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(cluster.ListenAddrs()[0])
	select {}
}
