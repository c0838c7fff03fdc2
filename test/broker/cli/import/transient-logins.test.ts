import { createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { retryOnceObtained } from '../../../../broker/cli/import/open-source.ts'
import { connectKafka } from '../../../../loglets/kafka/connection.ts'
import { isTransient } from '../../../../loglets/kafka/errors.ts'
import { apiVersions } from '../../../../wire/kafka/messages/cluster.ts'

it.each(['auth', 'tls', 'token'] as const)(
  'a failure to obtain the %s is transient only after a success',
  async kind => {
    let isAvailable = false
    const get = <T>(value: T): T => {
      if (isAvailable) return value
      throw new Error('the file is empty')
    }
    const credentials = retryOnceObtained({
      auth: () => get('user:password'),
      tls: () => get({}),
      token: async () => get('token'),
    })
    const obtain = async (): Promise<unknown> => credentials[kind]()
    expect(await obtain().catch(isTransient)).toBe(false)
    isAvailable = true
    await obtain()
    isAvailable = false
    expect(await obtain().catch(isTransient)).toBe(true)
  },
)

const int16s = (...values: readonly number[]): Buffer =>
  Buffer.from(Int16Array.from(values).buffer).swap16()
const text = (value: string): Buffer => Buffer.concat([int16s(value.length), Buffer.from(value)])

it.each([
  ['[446c81dc]: Too many connects', true],
  ['[446c81dc]: Access denied', false],
])('a login that MSK rejects with "%s" is transient: %s', async (message, expected) => {
  const responses = [
    // ApiVersions 0, with version 1 of SaslHandshake and SaslAuthenticate.
    int16s(0, 0, 2, 17, 1, 1, 36, 1, 1),
    Buffer.concat([int16s(0, 0, 1), text('OAUTHBEARER')]),
    Buffer.concat([int16s(58), text(message), Buffer.alloc(12)]),
  ]
  const server = createServer(socket => {
    let received = Buffer.alloc(0)
    socket.on('error', () => socket.destroy())
    socket.on('data', (data: Buffer) => {
      received = Buffer.concat([received, data])
      if (received.length < 4 || received.length < 4 + received.readInt32BE()) return
      const body = responses.shift() as Buffer
      socket.write(Buffer.concat([int16s(0, 4 + body.length), received.subarray(8, 12), body]))
      received = Buffer.alloc(0)
    })
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  const host = `127.0.0.1:${(server.address() as { port: number }).port}`
  const endpoint = { hosts: [host], tls: false, sasl: 'aws-msk-iam' } as const
  const request = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
  const sent = connectKafka(host, endpoint, { token: async () => 'token' }).send(
    apiVersions,
    request,
  )
  await expect(sent).rejects.toMatchObject({
    message: expect.stringContaining(message),
    isTransient: expected,
  })
})
