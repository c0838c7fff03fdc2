// When a Node client skips masking, and what the server then receives.

import type { Socket } from 'node:net'
import { describe, expect, it } from 'vitest'
import { type Frame, unpackFrame } from '../../../wire/index.ts'
import { binaryFrameHeader } from '../../../wire/transport/binary-frame.ts'
import { RequestChannel, zeroCopyField } from '../../../wire/transport/channel.ts'
import { canSkipMasking } from '../../../wire/transport/masking.ts'
import { openSocket } from '../../../wire/transport/socket.node.ts'
import { openLoopback } from '../../support/wire/transport/loopback.ts'

const socketTo = (remoteAddress: string, o: object = {}): Socket =>
  ({
    remoteAddress,
    remoteFamily: remoteAddress.includes(':') ? 'IPv6' : 'IPv4',
    ...o,
  }) as unknown as Socket

describe('masking is skipped', () => {
  it.each([
    '127.0.0.1',
    '::1',
    '10.20.30.40',
    '172.31.255.255',
    '192.168.1.2',
    '::ffff:10.0.0.1',
    'fd12::1',
    'fe80::1',
  ])('to %s', address => expect(canSkipMasking(socketTo(address))).toBe(true))

  it.each(['8.8.8.8', '172.32.0.1', '192.169.0.1', '::ffff:8.8.8.8', '2001:db8::1'])(
    'not to %s, unless it is encrypted',
    address => {
      expect(canSkipMasking(socketTo(address))).toBe(false)
      expect(canSkipMasking(socketTo(address, { encrypted: true }))).toBe(true)
    },
  )

  it('not for a disconnected peer', () => {
    const gone = { remoteAddress: undefined, remoteFamily: undefined }
    expect(canSkipMasking(gone as unknown as Socket)).toBe(false)
  })
})

it.each([
  [0, [0x82, 0x80, 0, 0, 0, 0]],
  [125, [0x82, 0xfd, 0, 0, 0, 0]],
  [126, [0x82, 0xfe, 0, 126, 0, 0, 0, 0]],
  [65_535, [0x82, 0xfe, 255, 255, 0, 0, 0, 0]],
  [65_536, [0x82, 0xff, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]],
])('the masked header for %i bytes', (length, head) => {
  expect([...binaryFrameHeader(length, true)]).toEqual(head)
})

describe('a request with a zero-copy field', () => {
  it.each([0, 10, 4095, 4096, 65_536, 1 << 20])(
    'arrives whole with %i bytes, in order with others',
    async length => {
      const got: Frame[] = []
      const loopback = await openLoopback({
        onSocket: socket => {
          socket.onMessage = bytes => {
            const frame = unpackFrame(new Uint8Array(bytes))
            got.push(frame)
            socket.send(Uint8Array.of(0x81, 0xa2, 0x69, 0x64, frame['id'] as number))
          }
        },
      })
      const channel = new RequestChannel(await openSocket(loopback.url))
      const batch = new Uint8Array(length).map((_, i) => i * 7)
      await Promise.all([
        channel.request('first'),
        channel.request(
          'produce',
          { topic: 't', batch, acks: 1 },
          { packChunks: zeroCopyField('batch') },
        ),
        channel.request('last'),
      ])
      expect(got.map(({ op }) => op)).toEqual(['first', 'produce', 'last'])
      expect({ ...got[1], batch: undefined }).toEqual({
        op: 'produce',
        id: 2,
        topic: 't',
        acks: 1,
        batch: undefined,
      })
      expect(Buffer.compare(got[1]?.['batch'] as Uint8Array, batch)).toBe(0)
      channel.close()
      await loopback.close()
    },
  )

  it('is rejected if it exceeds the frame limit of the peer', async () => {
    const loopback = await openLoopback({})
    const channel = new RequestChannel(await openSocket(loopback.url))
    channel.frameBytesMax = 10_000
    const fields = { batch: new Uint8Array(10_000) }
    await expect(
      channel.request('produce', fields, { packChunks: zeroCopyField('batch') }),
    ).rejects.toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
      details: { limit: 10_000 },
    })
    channel.close()
    await loopback.close()
  })
})
