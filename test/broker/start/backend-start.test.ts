// Starting a broker whose storage backend is down, or whose credentials are invalid.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { startBroker } from '../../../broker/start/start-broker.ts'
import { freePort } from '../../harness/free-port.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const dir = suiteDirectory()

describe('a broker with a storage backend', () => {
  it('fails immediately if the backend of a new log is unreachable', async () => {
    const host = `127.0.0.1:${await freePort()}`
    const start = startBroker({
      data: join(dir, 'new'),
      port: 0,
      loglet: `zookeeper://${host}/logloom`,
    })
    await expect(start).rejects.toMatchObject({ code: 'LOG_UNAVAILABLE' })
    await expect(start).rejects.toThrow(host)
  })

  it.each([
    ['no such file', () => join(dir, 'absent'), 'cannot read'],
    ['a file without a colon', () => writeTempFile('secret'), 'does not contain USER:PASSWORD'],
  ])('rejects %s as credentials', async (_, file, reason) => {
    const start = startBroker({ data: join(dir, 'bad'), port: 0, zookeeperAuthFile: file() })
    await expect(start).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
    await expect(start).rejects.toThrow(reason)
  })

  it('rejects a certificate without its key', async () => {
    const start = startBroker({
      data: join(dir, 'tls'),
      port: 0,
      etcdTlsCertFile: writeTempFile('x'),
    })
    await expect(start).rejects.toThrow('etcdTlsKeyFile')
  })
})

function writeTempFile(text: string): string {
  const path = join(dir, 'credentials')
  writeFileSync(path, text, { mode: 0o600 })
  return path
}
