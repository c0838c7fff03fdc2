// Uses each part of the SDK that depends on the platform or is loaded on demand. deployment.ts has the expected result.

import { connect } from 'logloom/client'

/** `name` must be new, and starts the names that this run creates. */
export async function exercise({ url, token, name }) {
  const warnings = []
  const { warn } = console
  console.warn = message => warnings.push(message)
  const onWarning = ({ name: type, message }) => type === 'LogloomWarning' && warnings.push(message)
  const node =
    Reflect.get(globalThis, 'process')?.versions?.node && Reflect.get(globalThis, 'process')
  node?.on('warning', onWarning)
  const client = await connect(url, { token })
  try {
    return { ...(await callClient(client, name)), warnings }
  } finally {
    await client.close()
    node?.off('warning', onWarning)
    console.warn = warn
  }
}

async function callClient(client, name) {
  const read = async (topic, filter) => {
    const values = []
    for await (const { value } of client.read(topic, {
      ...filter,
      from: 'beginning',
      until: 'end',
    }))
      values.push(value)
    return values
  }
  for (const compressionType of ['none', 'gzip']) {
    const producer = client.producer({ compressionType })
    await Promise.all(['é', 'é'.repeat(3000)].map(value => producer.send(name, { value })))
  }
  // In the edge runtime, the results of these APIs belong to another realm.
  const encode = text => new TextEncoder().encode(text)
  const json = await new Response('{"a":[1]}').json()
  const producer = client.producer()
  await producer.send(name, {
    key: encode('k'),
    value: encode('bytes'),
    headers: { h: encode('h') },
  })
  await client.transaction(tx => tx.send(name, { key: encode('k'), value: json }))

  await client.admin().createTable(`${name}.rows`)
  const table = client.table(`${name}.rows`)
  await client.transaction(tx => tx.put(table, 'key', encode('row')))

  const stream = client.stream(name)
  await stream.create()
  await stream.pipeFrom(new Response('stream').blob().then(blob => blob.stream()))
  const bytes = stream.readable({ as: 'bytes' })

  const consumer = client.consumer({ groupId: name, topics: 'gzip', autoOffsetReset: 'earliest' })
  let consumed
  for await ({ value: consumed } of consumer) break

  const jobs = client.jobs(`${name}.jobs`)
  await jobs.add('job')
  return {
    own: await read(name),
    gzip: await read('gzip'),
    kafka: await read('test-kafka'),
    filtered: await read(name, { key: encode('k'), headers: { h: 'h' } }),
    row: (await table.get('key')).value,
    stream: await new Response(bytes).text(),
    consumed,
    job: await new Promise((resolve, reject) => jobs.work(job => resolve(job.value)).catch(reject)),
  }
}
