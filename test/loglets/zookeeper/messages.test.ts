// The encoding of ZooKeeper's protocol.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  childrenRequest,
  connectFrame,
  existsRequest,
  frameOf,
  getRequest,
  multiRequest,
  readConnectResponse,
} from '../../../loglets/zookeeper/messages.ts'
import { type Write, ZooKeeperError } from '../../../loglets/zookeeper/zookeeper.ts'
import { JuteError, JuteReader, JuteWriter } from '../../../wire/zookeeper/jute.ts'

const data = new TextEncoder().encode('x')
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const writes: readonly Write[] = [
  { type: 'check', path: '/a', version: 0 },
  { type: 'create', path: '/b', data, sequential: true },
  { type: 'set', path: '/c', data, version: 5 },
  { type: 'delete', path: '/d' },
]

/** A response body, without its header. */
function response(write: (out: JuteWriter) => void): JuteReader {
  const out = new JuteWriter(0)
  write(out)
  return new JuteReader(out.frame().subarray(4))
}

describe('a request', () => {
  it('has each write after its header, with the given version', () => {
    const acl = (scheme: string, id: string): string =>
      `000000010000001f${hex(new JuteWriter(0).string(scheme).string(id).frame()).slice(8)}`
    const expected = (acl: string): string =>
      [
        '00000009 0000000e',
        '0000000d 00 ffffffff 00000002 2f61 00000000',
        `00000001 00 ffffffff 00000002 2f62 00000001 78 ${acl} 00000002`,
        '00000005 00 ffffffff 00000002 2f63 00000001 78 00000005',
        '00000002 00 ffffffff 00000002 2f64 ffffffff',
        'ffffffff 01 ffffffff',
      ]
        .join('')
        .replaceAll(' ', '')
    const open = frameOf(multiRequest(writes), 9, false)
    expect(hex(open.subarray(4))).toBe(expected(acl('world', 'anyone')))
    expect(open.readInt32BE(0)).toBe(open.length - 4)
    const owned = frameOf(multiRequest(writes), 9, true)
    expect(hex(owned.subarray(4))).toBe(expected(acl('auth', '')))
  })

  it('never exceeds its declared size', async () => {
    const path = fc.string({ unit: 'grapheme' })
    const write = fc.oneof(
      fc.record({ type: fc.constant('create' as const), path, data: fc.uint8Array() }),
      fc.record({ type: fc.constantFrom('delete' as const, 'check' as const), path }),
    )
    await fc.assert(
      fc.property(fc.array(write), path, (writes, path) => {
        const requests = [multiRequest(writes), getRequest(path), existsRequest(path, true)]
        for (const request of requests)
          expect(frameOf(request, 1, false).length).toBeLessThanOrEqual(request.bytes)
      }),
    )
  })

  it('can open a session', () => {
    const connectRequest = { sessionId: 7n, password: new Uint8Array(2), timeoutMs: 10, zxid: 3n }
    const expected = '0000001f 00000000 0000000000000003 0000000a 0000000000000007 00000002 0000 00'
    expect(hex(connectFrame(connectRequest))).toBe(expected.replaceAll(' ', ''))
  })
})

describe('a response', () => {
  const end = (out: JuteWriter): JuteWriter => out.int(-1).bool(true).int(-1)
  const errorResult = (out: JuteWriter, error: number): JuteWriter =>
    out.int(-1).bool(false).int(error).int(error)

  it('reports the write that failed, not those before or after it', () => {
    const failed = response(out => {
      for (const error of [0, -110, -2, -2]) errorResult(out, error)
      end(out)
    })
    let thrown: unknown
    try {
      multiRequest(writes).read(failed)
    } catch (error) {
      thrown = error
    }
    expect(thrown).toMatchObject({ code: 'NODE_EXISTS', index: 1 })
    expect((thrown as Error).message).toContain('/b')
  })

  it('fails if it has errors without a cause', () => {
    const failed = response(out => {
      for (const _ of writes) errorResult(out, 0)
      end(out)
    })
    expect(() => multiRequest(writes).read(failed)).toThrow(ZooKeeperError)
  })

  it('is malformed if it has too few or mismatched results', () => {
    const none = response(out => end(out))
    expect(() => multiRequest(writes).read(none)).toThrow(JuteError)
    const other = response(out => end(out.int(2).bool(false).int(0)))
    expect(() => multiRequest(writes).read(other)).toThrow(JuteError)
    const more = response(out => end(out.int(13).bool(false).int(0).int(13).bool(false).int(0)))
    expect(() => multiRequest(writes.slice(0, 1)).read(more)).toThrow(JuteError)
  })

  it('of arbitrary bytes is decoded or rejected without reading past its end', async () => {
    const requests = [multiRequest(writes), getRequest('/a'), childrenRequest('/a')]
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(2), (bytes, which) => {
        try {
          requests[which]?.read(new JuteReader(Buffer.from(bytes)))
          readConnectResponse(new JuteReader(Buffer.from(bytes)))
        } catch (error) {
          if (!(error instanceof JuteError || error instanceof ZooKeeperError)) throw error
        }
      }),
    )
    const huge = new JuteReader(Buffer.from('7fffffff', 'hex'))
    expect(() => huge.strings()).toThrow(JuteError)
  })
})
