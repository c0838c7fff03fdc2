import { describe, expect, it } from 'vitest'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'

describe('the address of an etcd cluster', () => {
  it('has hosts, a path and TLS', () => {
    expect(parseEtcdAddress('a,b:2380/logs/one?tls=true')).toEqual({
      hosts: ['a:2379', 'b:2380'],
      path: 'logs/one',
      options: { tls: 'true' },
    })
  })

  it.each(['a', 'a/', 'a/log?tls=yes', 'a/log?timeout=3', 'me:secret@a/log'])(
    'is rejected with an example: %s',
    address => expect(() => parseEtcdAddress(address)).toThrow(/^etcd:\/\//),
  )
})
