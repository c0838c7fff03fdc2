// A secret file must belong to the process's user or to root. Tests that need chown are skipped unless run as root.

import { chownSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { clusterConfigOf } from '../../../../broker/cluster/cluster-settings.ts'
import { Certificate } from '../../../../broker/core/security/certificate.ts'
import { foreignOwner } from '../../../../broker/core/security/file-owner.ts'
import { standaloneTokenKey } from '../../../../broker/core/security/scoped-tokens.ts'
import { forbiddenModeBits } from '../../../../broker/core/security/secret-file.ts'
import { TestCa } from '../../../support/broker/core/security/certificates.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'

const nobody = 65_534
const isRoot = process.geteuid?.() === 0
const root = suiteDirectory()

it('the error names an untrusted owner and both remedies', () => {
  expect(foreignOwner('/s', 1000, 1000)).toBeUndefined()
  expect(foreignOwner('/s', 0, 1000)).toBeUndefined()
  expect(foreignOwner('/s', 1000, undefined)).toEqual(
    process.geteuid?.() === 1000 ? undefined : foreignOwner('/s', 1000, process.geteuid?.()),
  )
  expect(foreignOwner('/s', 1001, 1000)).toEqual({
    message:
      '/s is owned by user 1001, who can read and replace it; this process runs as user 1000',
    hint: expect.stringMatching(/^chown 1000 \/s, or run this process as user 1001/),
  })
  expect(foreignOwner('/s', 1000, 0)).toBeDefined()
})

/** Creates a file owned by another user. */
function foreign(name: string, content: string): string {
  const file = join(root, name)
  writeFileSync(file, content, { mode: 0o600 })
  chownSync(file, nobody, nobody)
  return file
}

const refused = (file: string): object => ({
  code: 'INVALID_CONFIG',
  message: expect.stringContaining(`${file} is owned by user ${nobody}`),
  hint: expect.stringContaining(`chown 0 ${file}`),
})

describe.skipIf(!isRoot)('a file owned by another user is rejected (requires root)', () => {
  it("as the admin token, and accepted once the broker's user owns it", async () => {
    const secret = `lla_${'s'.repeat(43)}`
    const file = foreign('admin.token', `${secret}\n`)
    const broker = new SecureBroker()
    const start = (): Promise<void> => broker.start({ adminTokenFile: file })
    await expect(start()).rejects.toMatchObject(refused(file))
    await expect(start()).rejects.not.toThrow(secret)
    chownSync(file, 0, 0)
    await start()
    await broker.close()
  })

  it('as the token signing key', () => {
    const file = foreign('token.key', `${Buffer.alloc(32, 7).toString('base64url')}\n`)
    expect(() => standaloneTokenKey(root)).toThrow(expect.objectContaining(refused(file)))
    chownSync(file, 0, 0)
    expect(Buffer.from(standaloneTokenKey(root))).toEqual(Buffer.alloc(32, 7))
  })

  it('as the cluster secret', () => {
    const file = foreign('cluster.secret', 'c'.repeat(64))
    const config = (): unknown =>
      clusterConfigOf(
        resolveSettings({
          flags: { node: 'n1', peers: 'n1=ws://127.0.0.1:5', clusterSecretFile: file },
        }),
      )
    expect(config).toThrow(expect.objectContaining(refused(file)))
    chownSync(file, 0, 0)
    expect(config).not.toThrow(/belongs to/)
  })

  it("as a certificate's key, at startup and on reload", () => {
    const { cert, key } = new TestCa().issue({ names: ['localhost'] })
    const certFile = join(root, 'tls.crt')
    writeFileSync(certFile, cert)
    const keyFile = foreign('tls.key', key)
    const logged: string[] = []
    const log = (fields: object): void => void logged.push(JSON.stringify(fields))
    const open = (): Certificate =>
      Certificate.open('clients', { certSetting: 'tlsCertFile', certFile, keyFile }, 1_000_000, {
        info: log,
        warn: log,
        error: log,
      })
    expect(open).toThrow(expect.objectContaining(refused(keyFile)))
    chownSync(keyFile, 0, 0)
    const certificate = open()
    chownSync(keyFile, nobody, nobody)
    certificate.reload()
    expect(logged.join()).toContain(`is owned by user ${nobody}`)
    expect(certificate.current.key).toBe(key)
    certificate.close()
  })
})

it('only a root-owned file may be group-readable, and only if another user runs the broker', () => {
  const isRejected = (mode: number, owner: number, user: number): boolean =>
    (mode & forbiddenModeBits(owner, user)) !== 0
  // As Kubernetes mounts secrets for a pod with fsGroup.
  expect(isRejected(0o440, 0, 1000)).toBe(false)
  expect(isRejected(0o460, 0, 1000)).toBe(true)
  expect(isRejected(0o444, 0, 1000)).toBe(true)
  expect(isRejected(0o440, 1000, 1000)).toBe(true)
  expect(isRejected(0o440, 0, 0)).toBe(true)
})
