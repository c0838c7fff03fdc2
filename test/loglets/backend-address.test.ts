// Parsing storage backend addresses, and keeping secrets out of the chain.

import { describe, expect, it } from 'vitest'
import { parseAddress } from '../../loglets/backend-address.ts'
import { LogletSpecError } from '../../loglets/contract.ts'

const rules = { port: 2181, options: ['tls'], example: 'zookeeper://host:2181/logloom' }
const parse = (address: string): unknown => parseAddress('zookeeper', address, rules)

describe('a storage backend address', () => {
  it.each([
    ['zk1,zk2:2182/a/b', { hosts: ['zk1:2181', 'zk2:2182'], path: 'a/b', options: {} }],
    ['[::1]:9/x/', { hosts: ['[::1]:9'], path: 'x', options: {} }],
    ['zk1?tls=true', { hosts: ['zk1:2181'], path: '', options: { tls: 'true' } }],
  ])('%s is parsed', (address, expected) => {
    expect(parse(address)).toEqual(expected)
  })

  it.each([
    ['user:secret@zk1/x', 'must not contain a user or password'],
    ['zk1/x?password=abc', 'is stored in the log and must not contain'],
    ['zk1/x?secret_access_key=abc', 'is stored in the log and must not contain'],
    ['zk1/x?tsl=true', 'unknown option tsl: use tls'],
    ['zk1/x?tls=true&tls=false', 'specify tls once'],
    ['', 'a host is missing'],
    ['zk1,,zk2/x', 'a host is missing'],
    ['zk1,zk1:2181/x', 'listed twice'],
    ['zk 1/x', '"zk 1" is not a valid host'],
    ['zk1:99999/x', 'is not a valid host'],
    ['zk1/../x', '".." in the path'],
    ['zk1//x', '"" in the path'],
  ])('%s is rejected: %s', (address, reason) => {
    expect(() => parse(address)).toThrow(LogletSpecError)
    expect(() => parse(address)).toThrow(reason)
    expect(() => parse(address)).toThrow(rules.example)
  })

  it('never repeats a secret in its message', () => {
    for (const address of ['user:hunter2@zk1/x', 'zk1/x?password=hunter2'])
      expect(() => parse(address)).toThrow(/^(?!.*hunter2)/)
  })
})
