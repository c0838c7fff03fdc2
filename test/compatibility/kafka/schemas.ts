// Reads the records of Confluent's Python serializers with `logloom consume --decode` and over HTTP.

import { deepStrictEqual, strictEqual } from 'node:assert'
import { fileURLToPath } from 'node:url'
import { startMockRegistry } from '../../support/broker/core/schemas/mock-registry.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { run } from './process.ts'

const cli = fileURLToPath(new URL('../../../../broker/cli/logloom.cjs', import.meta.url))
const [min, max] = ['-9223372036854775808', '9223372036854775807']
const price = '"price":"-12345678901234567890123456789.000000001"'
const at = '"at":"2026-01-31T08:00:00.123456Z"'
const customer = '"customer":{"name":"Zoë"}'

/** The key and the value in each topic of clients/serializers.py. */
const expected: Readonly<Record<string, readonly [string, string]>> = {
  avro: [
    `"${max}"`,
    `{"min":"${min}","max":"${max}",${price},${at},"day":"2026-01-31",` +
      `"id":"00000000-0000-0000-0000-000000000001","note":"tea","counts":{"a":9007199254740991},${customer}}`,
  ],
  protobuf: [
    `{"id":"${min}"}`,
    `{"min":"${min}","max":"18446744073709551615",${price},${at},` +
      `"fee":{"currency_code":"EUR","units":"2","nanos":0},"counts":{"a":"${max}"},${customer},"item_count":0}`,
  ],
  json_schema: [max, `{"min":${min},"max":${max},${price}}`],
}

/** `serializers` is the command that runs clients/serializers.py. @returns a summary @throws if a check fails */
export async function schemas(serializers: readonly string[], data: string): Promise<string> {
  const registry = await startMockRegistry()
  const broker = await startBrokerProcess({ data, args: ['--schema-registry-url', registry.url] })
  try {
    const bootstrap = new URL(broker.url).host
    const written = await run([...serializers, bootstrap, registry.url, 't', 'prefix', 'header'])
    strictEqual(written.code, 0, written.err.slice(-2000))
    for (const [format, [key, value]] of Object.entries(expected)) {
      const topic = `t-${format}`
      const args = ['consume', topic, '-e', '--decode', '-f', '%k %v\n', '--url', bootstrap]
      const consumed = await run([process.execPath, cli, ...args])
      deepStrictEqual(consumed, { code: 0, out: `${key} ${value}\n`.repeat(2), err: '' })
      const page = await fetch(`http://${bootstrap}/topics/${topic}/records?as=json&partition=0`)
      const fields = (await page.text()).matchAll(
        /"key":(.*?),"headers".*?"value":(.*?),"keySchema":\{"type":"\w+","(id|guid)"/g,
      )
      deepStrictEqual(
        [...fields].map(match => match.slice(1)),
        ['id', 'guid'].map(name => [key, value, name]),
      )
    }
    return '3 formats, by id and by GUID: 12 keys and values are exact in the CLI and over HTTP'
  } finally {
    await broker.stop()
    await registry.close()
  }
}
