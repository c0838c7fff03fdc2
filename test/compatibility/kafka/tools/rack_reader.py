"""Prints the partition and the offset of each record until it is killed. rack_reader.py BOOTSTRAP TOPIC RACK"""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

bootstrap, topic, rack = sys.argv[1:]
consumer = Consumer(
    {"bootstrap.servers": bootstrap, "group.id": topic, "client.rack": rack, "enable.auto.commit": False}
)
partitions = consumer.list_topics(topic).topics[topic].partitions
consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
while True:
    for record in consumer.consume(500, 0.2):
        if record.error():
            print(record.error(), file=sys.stderr)
        else:
            print(record.partition(), record.offset())
    sys.stdout.flush()
