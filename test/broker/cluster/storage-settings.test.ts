// The settings that `storage` implies, and those that conflict with it.

import type { networkInterfaces } from 'node:os'
import { expect, it } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { clusterConfigOf, defaultNodeId } from '../../../broker/cluster/cluster-settings.ts'
import { routableAddress } from '../../../broker/core/config/storage-defaults.ts'

const storage = 's3://logs/a'
const clusterSecret = 'a secret that the tests share'
const configOf = (flags: object) =>
  clusterConfigOf(resolveSettings({ flags: { storage, ...flags } }))

it('is a single broker without a listener, unless it has a cluster secret', () => {
  expect(configOf({})).toMatchObject({ self: 'broker', listen: undefined, metastore: storage })
  expect(configOf({ clusterSecret, host: '127.0.0.2' })?.listen).toEqual({
    host: '127.0.0.2',
    port: 0,
  })
  expect(configOf({ clusterSecret, peerUrl: 'ws://pod:5650' })?.listen?.port).toBe(5650)
})

it.each([{}, { clusterSecret, host: '0.0.0.0' }])('resolves its own result again: %o', flags => {
  const settings = resolveSettings({ flags: { storage, ...flags } })
  expect(resolveSettings({ flags: settings })).toEqual(settings)
})

it.each([
  ['storage', { storage: 'etcd://host/a' }],
  ['loglet', { loglet: 'file' }],
  ['loglet', { loglet: 's3://logs/b' }],
  ['metastore', { metastore: 'etcd://host/a' }],
  ['roles', { roles: ['broker', 'logserver'] }],
  ['node', { node: 'Not Valid' }],
  ['peerUrl', { peerUrl: 'ws://pod:5650' }],
  ['peerUrl', { peerUrl: 'pod:5650', clusterSecret }],
  ['peerUrl', { host: '192.0.2.1', clusterSecret }],
  ['peerUrl', { peerUrl: 'wss://pod:5650', clusterSecret }],
  ['peerUrl', { storage: '', peerUrl: 'ws://pod:5650' }],
  ['clusterSecret', { clusterSecret: 'short' }],
])('rejects %s in %o', (key, flags) => {
  const error = { code: 'INVALID_CONFIG', details: { key } }
  expect(() => configOf(flags)).toThrow(expect.objectContaining(error))
})

it.each([
  ['logloom-0', 5640, 'logloom-0'],
  ['My_Laptop.local', 5641, 'my-laptop-5641'],
  ['payments-event-logloom-brokers-7d9f8c6b5d-x7k2p', 5640, 'logloom-brokers-7d9f8c6b5d-x7k2p'],
  ['', 5640, 'broker'],
])('names the node on host %j and port %i', (host, port, name) => {
  expect(defaultNodeId(host, port)).toBe(name)
})

it('advertises an external address instead of a wildcard', () => {
  const loopback = { address: '127.0.0.1', family: 'IPv4', internal: true }
  const linkLocal = { address: 'fe80::1', family: 'IPv6', scopeid: 2 }
  const ipv6 = { address: '2001:db8::1', family: 'IPv6', scopeid: 0 }
  const ipv4 = { address: '192.0.2.1', family: 'IPv4' }
  const having = (...eth0: object[]) => (() => ({ eth0 })) as unknown as typeof networkInterfaces
  expect(routableAddress('0.0.0.0', having(loopback, ipv6, ipv4))).toBe('192.0.2.1')
  expect(routableAddress('::', having(loopback, linkLocal, ipv6))).toBe('2001:db8::1')
  expect(routableAddress('0.0.0.0', having(loopback, ipv6))).toBe('127.0.0.1')
})
