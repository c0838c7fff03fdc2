// Host and Origin checks: any web page can connect to localhost, and DNS rebinding can point a foreign name at it.

import { describe, expect, it } from 'vitest'
import {
  hostAllowed,
  ignoredWildcards,
  isLoopback,
  originAllowed,
} from '../../../broker/core/security/origin.ts'

const rules = {
  host: '192.168.1.5',
  allowedHosts: ['logs.example.org', 'exact.example.org:8080'],
  allowedOrigins: ['https://app.example.org'],
}

describe('a Host header', () => {
  const allowed = [
    'localhost',
    'localhost:5640',
    'LOCALHOST:5640',
    '127.0.0.1:5640',
    '127.8.9.10',
    '[::1]:5640',
    'page.localhost:5640',
    '192.168.1.5:5640',
    'logs.example.org',
    'logs.example.org:443',
    'exact.example.org:8080',
    'Exact.Example.ORG:8080',
    '[::ffff:127.0.0.1]:5640',
    '[::ffff:7f00:1]:5640',
    '[::ffff:192.168.1.5]',
  ]
  const foreign = [
    undefined,
    '',
    'evil.example.org',
    '127.0.0.1.evil.example.org',
    'localhost.evil.example.org',
    'notlocalhost',
    '192.168.1.6:5640',
    'exact.example.org:8081',
    'user@localhost',
    'localhost:5640:5640',
    'localhost/evil',
    '[::2]:5640',
    '0.0.0.0:5640',
  ]

  it.each([
    ['2001:db8::5', '[2001:db8::5]:5640'],
    ['2001:DB8:0:0::5', '[2001:db8::5]'],
    ['fe80::1%eth0', '[fe80::1]:5640'],
    ['Broker.Example.org', 'broker.example.org:5640'],
    ['::ffff:127.0.0.1', '[::ffff:127.0.0.1]:5640'],
  ])('for the bound or listed address %s is allowed as %s', (host, header) => {
    expect(hostAllowed(header, { ...rules, host })).toBe(true)
    expect(hostAllowed(header, { ...rules, allowedHosts: [host] })).toBe(true)
  })

  it.each(allowed)('of %s is allowed', header => expect(hostAllowed(header, rules)).toBe(true))
  it.each(foreign)('of %s is rejected', header => expect(hostAllowed(header, rules)).toBe(false))
})

describe('an Origin header', () => {
  const own = 'logs.example.org:5640'
  const allowed = [
    undefined,
    'HTTPS://App.example.org/',
    'http://logs.example.org:5640',
    'https://app.example.org',
    'http://localhost:3000',
    'http://127.0.0.1:8080',
    'http://[::1]:8080',
  ]
  const foreign = [
    '',
    'null',
    'https://evil.example.org',
    'http://logs.example.org:9999',
    'https://app.example.org.evil.example.org',
    'https://app.example.org:444',
    'http://localhost.evil.example.org',
    'file://',
    'chrome-extension://abcdefgh',
    'ws://localhost:5640',
  ]

  it.each(allowed)('of %s is allowed', origin =>
    expect(originAllowed(origin, own, rules)).toBe(true),
  )
  it.each(foreign)('of %s is rejected', origin =>
    expect(originAllowed(origin, own, rules)).toBe(false),
  )
})

describe('the wildcard *', () => {
  const all = { ...rules, allowedHosts: ['*'], allowedOrigins: ['*'] }
  const origins = ['https://evil.example.org', 'null', 'chrome-extension://abcdefgh']

  it('matches everything if authentication is required', () => {
    const safe = { ...all, requiresToken: true }
    expect(hostAllowed('evil.example.org', safe)).toBe(true)
    for (const origin of origins) expect(originAllowed(origin, 'a', safe)).toBe(true)
    expect(ignoredWildcards(safe)).toEqual([])
  })

  it('has no effect otherwise, which is reported', () => {
    for (const host of ['evil.example.org', '*']) expect(hostAllowed(host, all)).toBe(false)
    for (const origin of [...origins, '*']) expect(originAllowed(origin, 'a', all)).toBe(false)
    expect(ignoredWildcards(all)).toEqual(['allowedHosts', 'allowedOrigins'])
    expect(ignoredWildcards(rules)).toEqual([])
  })
})

describe('a loopback address', () => {
  it('is one that can refer only to this machine', () => {
    expect(
      ['127.0.0.1', '127.255.0.1', '::1', '[::1]', '::ffff:127.0.0.1', 'localhost'].every(
        isLoopback,
      ),
    ).toBe(true)
    expect(
      ['0.0.0.0', '::', '10.0.0.1', '128.0.0.1', '127.0.0.1.nip.io', ''].some(isLoopback),
    ).toBe(false)
  })
})
