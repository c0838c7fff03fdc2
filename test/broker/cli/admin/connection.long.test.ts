// `logloom connection list` and `close`.

import { describe, expect, it } from 'vitest'
import { start, startBroker } from '../../../support/broker/cli/cli-process.ts'

interface Listing {
  readonly total: number
  readonly connections: readonly { readonly id: number; readonly client: string }[]
}

describe('logloom connection', () => {
  it('lists connections and closes one, whose client reconnects', async () => {
    const broker = await startBroker()
    await broker.run(['topic', 'create', 'orders'])
    const consumer = start(['consume', 'orders', '-o', 'beginning', '--url', broker.url])
    const list = async (...words: string[]): Promise<Listing> => {
      const { stdout } = await broker.run(['connection', 'list', '--format', 'json', ...words])
      return JSON.parse(stdout) as Listing
    }
    // The CLI's own connection and the consumer's.
    await expect.poll(async () => (await list()).total).toBe(2)
    const [first] = (await list()).connections
    expect(await list('--limit', '1')).toEqual({ total: 2, connections: [first] })
    const table = await broker.run(['connection', 'list', '--limit', '1'])
    expect(table.stdout).toMatch(/^ID +CLIENT +PRINCIPAL +ADDRESS .*\n *\d+ /)
    expect(table.stderr).toBe('1 of 2 connections\n')
    const id = String(first?.id)
    const closed = await broker.run(['connection', 'close', id])
    expect(closed).toMatchObject({ code: 0, stdout: `closed connection ${id}\n` })
    const again = await broker.run(['connection', 'close', id, '--format', 'json'])
    expect(again.code).toBe(1)
    expect(JSON.parse(again.stderr)).toMatchObject({
      error: { code: 'INVALID_REQUEST', message: expect.stringContaining(id) as string },
    })
    await broker.run(['produce', 'orders'], { input: 'after\n' })
    await consumer.until(stdout => stdout.includes('after'))
  })

  it.each([
    [['close'], 'id'],
    [['close', 'x'], 'an integer of at least 1'],
    [['close', '0'], 'an integer of at least 1'],
    [['list', '--limit', '-1'], 'an integer of at least 1'],
  ])('%j is a usage error', async (words, why) => {
    const broker = await startBroker()
    const result = await broker.run(['connection', ...words])
    expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(why) as string })
  })
})
