# Like Members.java, with librdkafka. members.py BOOTSTRAP TOPIC
import os, sys, threading
from confluent_kafka import Consumer, KafkaError

bootstrap, topic = sys.argv[1:]


def consume(group, name, protocol, stopped):
    def report(event, value):
        os.write(1, f'{group} {name} {event} {value}\n'.encode())

    def listener(event):
        return lambda _, partitions: [report(event, each.partition) for each in partitions]

    config = {'bootstrap.servers': bootstrap, 'group.id': group, 'client.id': f'{name}-{protocol}',
              'group.protocol': protocol, 'auto.offset.reset': 'earliest', 'fetch.wait.max.ms': 100}
    if name == 'static':
        config['group.instance.id'] = name
    if protocol == 'classic':
        config['heartbeat.interval.ms'] = 200
        config['partition.assignment.strategy'] = 'cooperative-sticky' if group == 'cooperative' else 'range'
    consumer = Consumer(config)
    consumer.subscribe([topic], on_assign=listener('assigned'), on_revoke=listener('revoked'), on_lost=listener('lost'))
    while not stopped.is_set():
        record = consumer.poll(0.1)
        if record is not None and record.error():
            # Like Kafka, the broker fails pending joins when it converts the group. librdkafka then rejoins.
            if record.error().code() != KafkaError.REBALANCE_IN_PROGRESS:
                report('error', record.error())
        elif record is not None:
            report('record', record.value().decode())
    consumer.close()


running = {}
for line in sys.stdin:
    group, name, protocol = line.split()
    if (group, name) in running:
        thread, stopped = running[group, name]
        stopped.set()
        thread.join()
    stopped = threading.Event()
    thread = threading.Thread(target=consume, args=(group, name, protocol, stopped))
    running[group, name] = thread, stopped
    thread.start()
os._exit(0)
