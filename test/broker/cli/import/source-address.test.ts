import { expect, it } from 'vitest'
import { UsageError } from '../../../../broker/cli/base/exit-codes.ts'
import { parseSource } from '../../../../broker/cli/import/source-address.ts'

it('adds the default port, and reads the security options', () => {
  expect(parseSource('kafka://a')).toEqual({ hosts: ['a:9092'], tls: false, sasl: undefined })
  expect(parseSource('kafka://a:9093,[::1]?tls=true&sasl=SCRAM-SHA-512')).toEqual({
    hosts: ['a:9093', '[::1]:9092'],
    tls: true,
    sasl: 'scram-sha-512',
  })
})

it.each([
  ['a:9092', 'must start with kafka://'],
  ['kafka://a/orders', '--topic'],
  ['kafka://a?tls=yes', 'use tls=true'],
  ['kafka://a?replicas=1', 'replicas'],
  ['kafka://a?sasl=secret', 'sasl must be one of'],
  ['kafka://user:secret@a', '--kafka-auth-file'],
])('rejects %s without quoting a password', (url, reason) => {
  expect(() => parseSource(url)).toThrow(UsageError)
  expect(() => parseSource(url)).toThrow(reason)
  expect(() => parseSource(url)).not.toThrow('secret')
})
