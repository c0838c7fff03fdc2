import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { freePort, reserve } from '../harness/free-port.ts'

async function listen(port: number): Promise<number> {
  const server = createServer().listen(port, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

it('does not give out a port or its offsets twice, although nothing listens there yet', async () => {
  const port = await freePort([1, 100])
  for (const offset of [0, 1, 100]) expect(await reserve(port + offset)).toBe(false)
  expect(await listen(port)).toBe(port)
})

it('does not give out a port that is in use', async () => {
  expect(await reserve(await listen(0))).toBe(false)
})
