# Like Copier.java, with librdkafka. copier.py BOOTSTRAP NAME PROTOCOL TRANSACTIONAL-ID
import os, signal, sys
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, name, protocol, transactional_id = sys.argv[1:]
base = {'bootstrap.servers': bootstrap}
timeouts = {'session.timeout.ms': 6000, 'heartbeat.interval.ms': 500} if protocol == 'classic' else {}
consumer = Consumer({**base, **timeouts, 'group.id': name, 'group.protocol': protocol,
                     'auto.offset.reset': 'earliest', 'enable.auto.commit': False})
producer = Producer({**base, 'transactional.id': transactional_id, 'transaction.timeout.ms': 15000})


def copy(record, commits):
    # One record at a time: a call that collects several may return some from before a rebalance.
    producer.begin_transaction()
    producer.produce(f'{name}-out', record.value(), record.key(), partition=record.partition())
    following = TopicPartition(record.topic(), record.partition(), record.offset() + 1)
    # This call ignores its timeout when the group coordinator has left the cluster (librdkafka issues 5456 and 5511).
    # The alarm then ends the process, and the test restarts it.
    signal.alarm(25)
    producer.send_offsets_to_transaction([following], consumer.consumer_group_metadata(), 20)
    signal.alarm(0)
    if commits:
        producer.commit_transaction(20)
    else:
        producer.abort_transaction(20)
        consumer.seek(TopicPartition(record.topic(), record.partition(), record.offset()))


try:
    producer.init_transactions()
    consumer.subscribe([f'{name}-in'])
    count = 0
    while True:
        record = consumer.poll(0.1)
        if record is not None and record.error():
            print(record.error(), file=sys.stderr)
        elif record is not None:
            count += 1
            copy(record, count % 50 != 0)
except KafkaException as error:
    print(error, flush=True)
    os._exit(1)
