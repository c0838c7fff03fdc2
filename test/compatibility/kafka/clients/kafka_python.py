import sys, threading
from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import KafkaAdminClient, NewTopic

bootstrap, topic, group = sys.argv[1:]
base = {'bootstrap_servers': bootstrap}
admin = KafkaAdminClient(**base)
admin.create_topics([NewTopic(topic, 4, 1)])
admin.close()


def send(start, end, codec):
    producer = KafkaProducer(**base, compression_type=codec)
    sent = [producer.send(topic, f'{i // 20} {"some words " * 10}'.encode(), f'k{i % 20}'.encode(),
                          headers=[('from', b'test')]) for i in range(start, end)]
    for each in sent:
        each.get(20)
    producer.close()


def read(turn, count):
    seen, lock = set(), threading.Lock()

    def member(name):
        consumer = KafkaConsumer(topic, **base, group_id=group, auto_offset_reset='earliest', enable_auto_commit=False)
        while len(seen) < count:
            for records in consumer.poll(100).values():
                for r in records:
                    key, n = r.key.decode(), r.value.split()[0].decode()
                    with lock:
                        seen.add((key, n))
                        headers = ','.join(f'{k}={v.decode()}' for k, v in r.headers)
                        print(turn, name, r.partition, r.offset, key, n, headers)
        consumer.commit()
        consumer.close()

    members = [threading.Thread(target=member, args=name) for name in 'ab']
    for each in members:
        each.start()
    for each in members:
        each.join()


for i, codec in enumerate(['none', 'gzip', 'snappy', 'lz4', 'zstd']):
    send(200 * i, 200 * (i + 1), None if codec == 'none' else codec)
    print('codec', codec)
read(1, 1000)
send(1000, 1020, None)
read(2, 20)
