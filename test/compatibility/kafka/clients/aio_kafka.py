import asyncio, sys
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic

bootstrap, topic, group = sys.argv[1:]
base = {'bootstrap_servers': bootstrap}


async def send(start, end, codec):
    async with AIOKafkaProducer(**base, compression_type=codec, enable_idempotence=True) as producer:
        sent = [await producer.send(topic, f'{i // 20} {"some words " * 10}'.encode(), f'k{i % 20}'.encode(),
                                    headers=[('from', b'test')]) for i in range(start, end)]
        for each in sent:
            await each


async def read(turn, count):
    seen = set()

    async def member(name):
        consumer = AIOKafkaConsumer(topic, **base, group_id=group, auto_offset_reset='earliest',
                                    enable_auto_commit=False)
        async with consumer:
            while len(seen) < count:
                for records in (await consumer.getmany(timeout_ms=100)).values():
                    for r in records:
                        key, n = r.key.decode(), r.value.split()[0].decode()
                        seen.add((key, n))
                        headers = ','.join(f'{k}={v.decode()}' for k, v in r.headers)
                        print(turn, name, r.partition, r.offset, key, n, headers)
            await consumer.commit()

    await asyncio.gather(member('a'), member('b'))


async def main():
    admin = AIOKafkaAdminClient(**base)
    await admin.start()
    await admin.create_topics([NewTopic(topic, 4, 1)])
    await admin.close()
    for i, codec in enumerate(['none', 'gzip', 'snappy', 'lz4', 'zstd']):
        await send(200 * i, 200 * (i + 1), None if codec == 'none' else codec)
        print('codec', codec)
    await read(1, 1000)
    await send(1000, 1020, None)
    await read(2, 20)

asyncio.run(main())
