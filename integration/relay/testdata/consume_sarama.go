// Like consume.py, with Sarama: consume_sarama BROKERS TOPIC [RACK]
//
// It is a program because Sarama takes its version from the build information, which a test binary lacks.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	config := sarama.NewConfig()
	if len(os.Args) > 3 {
		config.RackID = os.Args[3]
		config.Version = sarama.V2_6_0_0 // The default before Sarama 1.50.3 has no redirects.
	}
	client, err := sarama.NewConsumer(brokers, config)
	if err != nil {
		log.Fatal(err)
	}
	partitions, err := client.Partitions(topic)
	if err != nil {
		log.Fatal(err)
	}
	for _, partition := range partitions {
		go consume(client, topic, partition)
	}
	select {}
}

func consume(client sarama.Consumer, topic string, partition int32) {
	reader, err := client.ConsumePartition(topic, partition, sarama.OffsetOldest)
	if err != nil {
		log.Fatal(err)
	}
	for message := range reader.Messages() {
		fmt.Println(message.Partition, message.Offset)
	}
	log.Fatalf("Sarama has stopped consuming partition %d", partition)
}
