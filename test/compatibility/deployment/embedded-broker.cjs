// An application for package-managers.long.test.ts: with LOADER set to `import` or `require`, it writes a record and
// restarts its broker. It prints the record, and the statuses of the console and the metrics.

async function main(loader) {
  const load = name => (loader === 'require' ? require(name) : import(name))
  const { startBroker } = await load('logloom')
  const { connect } = await load('logloom/client')
  const withBroker = async work => {
    const broker = await startBroker({ data: `data-${loader}`, loglet: 'file', port: 0 })
    const client = await connect(broker.url)
    await work(client, broker.url.replace('ws', 'http'))
    await client.close()
    await broker.close()
  }
  await withBroker(client => client.producer().send('notes', { value: 'hello' }))
  await withBroker(async (client, url) => {
    const responses = [await fetch(`${url}/console/`), await fetch(`${url}/metrics`)]
    for await (const { value } of client.read('notes', { from: 'beginning', until: 'end' })) {
      console.log(value, ...responses.map(({ status }) => status))
    }
  })
}

void main(process.env.LOADER)
