// Four HTTP writers retry each request with its Idempotency-Key until it succeeds, while the broker is killed
// repeatedly.
//
// Areas: broker/gateway/http
// CI: timing

import { expect, it } from 'vitest'
import { connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'

const writers = 4
const kills = 4
const perLife = 100

it('loses and duplicates nothing across kill -9', () =>
  withDirectory(async directory => {
    const port = await freePort()
    const start = (): ReturnType<typeof startBrokerProcess> =>
      startBrokerProcess({ data: `${directory}/data`, args: ['--port', String(port)] })
    let broker = await start()
    const url = `http://127.0.0.1:${port}/topics/paid/records`
    const end = { reached: false }
    const written: string[] = []
    const write = async (writer: number): Promise<void> => {
      for (let i = 0; !end.reached; i++) {
        const value = `${writer}-${i}`
        const request = {
          method: 'POST',
          headers: { 'idempotency-key': value },
          body: JSON.stringify({ value }),
        }
        // After a broken connection, the outcome of the request is unknown.
        while ((await fetch(url, request).catch(() => undefined))?.status !== 200);
        written.push(value)
      }
    }
    const all = Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)))
    for (let life = 1; life <= kills; life++) {
      while (written.length < life * perLife) await new Promise(setImmediate)
      await broker.kill('SIGKILL')
      broker = await start()
    }
    end.reached = true
    await all
    const client = await connect(broker.url)
    const values: unknown[] = []
    for await (const { value } of client.read('paid', { from: 'beginning', until: 'end' }))
      values.push(value)
    await client.close()
    await broker.kill('SIGTERM')
    expect(new Set(values)).toEqual(new Set(written))
    expect(values).toHaveLength(written.length)
  }))
