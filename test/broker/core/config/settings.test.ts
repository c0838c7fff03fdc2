// Setting precedence (flag, environment, file, default) and validation.

import { describe, expect, it } from 'vitest'
import { resolveSettings, settingsTable } from '../../../../broker/applications/settings.ts'
import {
  environmentName,
  flagName,
  type SettingSources,
} from '../../../../broker/core/config/settings.ts'

function errorOf(sources: SettingSources): { code: string; message: string; hint: string } {
  try {
    resolveSettings(sources)
  } catch (error) {
    return error as { code: string; message: string; hint: string }
  }
  throw new Error('the settings were accepted')
}

it('a node without a log server defaults to the backend of its metastore', () => {
  const node = { node: 'n1', metastore: 'zookeeper://zk/a' }
  const logletOf = (flags: Readonly<Record<string, unknown>>): string =>
    resolveSettings({ flags }).loglet
  expect(logletOf({ ...node, roles: 'broker' })).toBe('zookeeper://zk/a')
  expect(logletOf({ ...node, roles: 'broker', loglet: 'etcd://e/b' })).toBe('etcd://e/b')
  expect(logletOf(node)).toBe('native')
  expect(logletOf({ node: 'n1', roles: 'broker' })).toBe('native')
})

describe('settings', () => {
  it('have defaults', () => {
    const settings = resolveSettings()
    expect(settings).toMatchObject({
      host: '127.0.0.1',
      port: 5640,
      data: './.logloom',
      loglet: 'striped:auto:file',
      numPartitions: 1,
      autoCreateTopicsEnable: true,
      insecurePublic: false,
      allowedHosts: [],
    })
    expect(Object.keys(settings).sort()).toEqual(
      [...Object.keys(settingsTable), 'chosenRetention'].sort(),
    )
  })

  it('come from the flag, else the environment, else the file, else the default', () => {
    const file = { numPartitions: 2, port: 2, drainMs: 2 }
    const env = { LOGLOOM_NUM_PARTITIONS: '3', LOGLOOM_PORT: '3' }
    const flags = { numPartitions: '4' }
    expect(resolveSettings({ flags, env, file })).toMatchObject({
      numPartitions: 4,
      port: 3,
      drainMs: 2,
      appendsInFlightMax: 8,
    })
  })

  it('accept common spellings of the log level and list the valid ones', () => {
    const level = (logLevel: string) => resolveSettings({ flags: { logLevel } }).logLevel
    expect(['warning', 'WARN', 'Error'].map(level)).toEqual(['warn', 'warn', 'error'])
    expect(errorOf({ flags: { logLevel: 'loud' } })).toMatchObject({
      code: 'INVALID_CONFIG',
      hint: 'use one of fatal, error, warn, info, debug, trace, silent',
    })
  })

  it('map to flags and variables consistently', () => {
    expect(environmentName('slowConsumerMs')).toBe('LOGLOOM_SLOW_CONSUMER_MS')
    expect(flagName('slowConsumerMs')).toBe('slow-consumer-ms')
  })

  it('are parsed from strings', () => {
    const env = {
      LOGLOOM_ALLOWED_HOSTS: 'a.example, b.example:1,',
      LOGLOOM_INSECURE_PUBLIC: 'true',
      LOGLOOM_AUTO_CREATE_TOPICS_ENABLE: '0',
    }
    expect(resolveSettings({ env })).toMatchObject({
      allowedHosts: ['a.example', 'b.example:1'],
      insecurePublic: true,
      autoCreateTopicsEnable: false,
    })
  })

  it('accept durations and sizes with units from every source, and plain ms and bytes', () => {
    const flags = { tailCacheBytes: '64MiB', quotaProducerByteRate: '1MB/s' }
    const env = { LOGLOOM_LOG_RETENTION_MS: '1d12h', LOGLOOM_DRAIN_MS: '2500' }
    const file = { slowConsumerMs: '30s', logCleanerIoMaxBytesPerSecond: '8MiB', creditBytesMax: 9 }
    expect(resolveSettings({ flags, env, file })).toMatchObject({
      tailCacheBytes: 64 << 20,
      quotaProducerByteRate: 1_000_000,
      logRetentionMs: 129_600_000,
      drainMs: 2500,
      slowConsumerMs: 30_000,
      logCleanerIoMaxBytesPerSecond: 8 << 20,
      creditBytesMax: 9,
    })
    expect(resolveSettings({ env: { LOGLOOM_LOG_RETENTION_MS: '-1' } }).logRetentionMs).toBe(-1)
  })

  it('with an invalid unit are rejected with the value and the valid forms', () => {
    const size = errorOf({ flags: { tailCacheBytes: '64M' } })
    expect(size.message).toBe(
      '--tail-cache-bytes: "64M" is not a size or a whole number of bytes >= 0',
    )
    expect(size.hint).toContain('10MiB')
    const time = errorOf({ file: { drainMs: '64MiB' } })
    expect(time.message).toMatch(/logloom.json: drainMs: "64MiB" is not a time/)
    expect(time.hint).toContain('1h30m')
    expect(errorOf({ flags: { numPartitions: '4s' } }).message).toContain('"4s" is not an integer')
    expect(errorOf({ env: { LOGLOOM_MINTED_TOKEN_LIFETIME_MAX_MS: '2d' } }).message).toBe(
      'LOGLOOM_MINTED_TOKEN_LIFETIME_MAX_MS: "2d" is 172800000 ms, which is out of range',
    )
    expect(errorOf({ flags: { mintedTokenLifetimeMaxMs: '2d' } }).hint).toContain('0 to 86400000')
  })

  it('that are unknown in the file are rejected by name', () => {
    expect(errorOf({ file: { numPartition: 3 } })).toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining('logloom.json: unknown key numPartition'),
    })
    // Inherited property names are not settings.
    expect(errorOf({ file: { toString: 1 } }).message).toContain('toString')
  })

  const wrong: readonly (readonly [string, SettingSources, RegExp])[] = [
    [
      'text for a number',
      { env: { LOGLOOM_PORT: 'http' } },
      /LOGLOOM_PORT: "http".*integer from 0 to 65535/,
    ],
    ['a port above 65535', { flags: { port: '65536' } }, /--port: "65536".*65535/],
    ['a fraction', { flags: { numPartitions: 1.5 } }, /--num-partitions: 1.5/],
    ['a negative number', { file: { drainMs: -1 } }, /logloom.json: drainMs: -1.*>= 0/],
    [
      'zero appends in flight',
      { flags: { appendsInFlightMax: 0 } },
      /--appends-in-flight-max: 0.*>= 1/,
    ],
    ['an empty text for a number', { env: { LOGLOOM_PORT: ' ' } }, /LOGLOOM_PORT/],
    [
      'a number beyond 2^53',
      { flags: { creditBytesMax: '9007199254740993' } },
      /--credit-bytes-max/,
    ],
    ['a word for a boolean', { env: { LOGLOOM_INSECURE_PUBLIC: 'maybe' } }, /true or false/],
    ['a number in a list', { file: { allowedHosts: [1] } }, /logloom.json: allowedHosts.*list/],
    ['a number for text', { file: { host: 5 } }, /logloom.json: host: 5 is not a string/],
    ['a metastore that is not known', { flags: { metastore: 'etcd' } }, /metastore=etcd/],
  ]

  it.each(wrong)(
    'that are invalid are rejected with source, value and expected form: %s',
    (_, sources, message) => {
      const error = errorOf(sources)
      expect(error.code).toBe('INVALID_CONFIG')
      expect(error.message).toMatch(message)
      expect(error.hint.length).toBeGreaterThan(5)
    },
  )

  it('injected by a Kubernetes Service are rejected with a hint', () => {
    const { hint } = errorOf({ env: { LOGLOOM_PORT: 'tcp://10.96.0.7:5640' } })
    expect(hint).toContain('enableServiceLinks: false')
  })

  it('that conflict are rejected, naming both', () => {
    expect(errorOf({ flags: { batchBytesMax: 4 << 20 } }).message).toMatch(
      /batchBytesMax=4194304 is too large for frameBytesMax=2097152/,
    )
    expect(errorOf({ flags: { outputBytesMax: 100_000 } }).hint).toMatch(
      /raise outputBytesMax to at least \d+/,
    )
  })
})

describe('a value from a fixed set', () => {
  it('may have any letter case and surrounding spaces, in each source', () => {
    const settings = resolveSettings({
      flags: { authentication: ' REQUIRED ', sql: 'True ', loglet: 'Memory' },
      env: { LOGLOOM_JWT_ALGORITHMS: 'eddsa, es256', LOGLOOM_INSECURE_PUBLIC: ' FALSE' },
      file: { metastore: 'FILE', roles: [' Broker', 'LOGSERVER'], clusterId: ' Mine ' },
    })
    expect(settings).toMatchObject({
      authentication: 'required',
      sql: true,
      loglet: 'memory',
      jwtAlgorithms: ['EdDSA', 'ES256'],
      insecurePublic: false,
      metastore: 'file',
      roles: ['broker', 'logserver'],
      clusterId: ' Mine ',
    })
  })
})

it('rejects a deeply nested value with INVALID_CONFIG', () => {
  const port: unknown = JSON.parse(`${'['.repeat(100_000)}${']'.repeat(100_000)}`)
  expect(() => resolveSettings({ file: { port } })).toThrow(
    'logloom.json: port: the value has nested lists or objects',
  )
})
