// Sarama writes a record with IBM's Sarama client and reads it back. Nothing in it is specific to Barnabas.
package main

import (
	"flag"
	"fmt"
	"log"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	brokers := flag.String("brokers", "127.0.0.1:9092", "bootstrap servers")
	flag.Parse()
	if err := run(strings.Split(*brokers, ",")); err != nil {
		log.Fatal(err)
	}
}

func run(brokers []string) error {
	config := sarama.NewConfig()
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Consumer.Return.Errors = true

	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return err
	}
	defer producer.Close()
	partition, offset, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "greetings", Value: sarama.StringEncoder("hello from Sarama")})
	if err != nil {
		return err
	}

	consumer, err := sarama.NewConsumer(brokers, config)
	if err != nil {
		return err
	}
	defer consumer.Close()
	reader, err := consumer.ConsumePartition("greetings", partition, offset)
	if err != nil {
		return err
	}
	defer reader.Close()
	select {
	case message := <-reader.Messages():
		fmt.Printf("offset %d: %s\n", message.Offset, message.Value)
		return nil
	case err := <-reader.Errors():
		return err
	}
}
