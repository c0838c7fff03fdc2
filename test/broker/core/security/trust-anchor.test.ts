// Anyone who can modify a JWKS or CA file can authenticate as any principal, so such a file is rejected at startup and
// on reload.

import { chmodSync, chownSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { Certificate } from '../../../../broker/core/security/certificate.ts'
import { KeySet } from '../../../../broker/core/security/jwks.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { JwtIssuer } from '../../../support/broker/core/security/jwt-issuer.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'

const nobody = 65_534
const isRoot = process.geteuid?.() === 0
const directory = suiteDirectory()
const jwks = join(directory, 'jwks.json')
const authority = new TestCa('cluster')
let issuer: JwtIssuer

beforeAll(async () => {
  issuer = await JwtIssuer.start()
  writeFileSync(jwks, JSON.stringify(issuer.keySet), { mode: 0o644 })
})

afterEach(() => {
  chmodSync(jwks, 0o644)
  if (isRoot) chownSync(jwks, 0, 0)
})

afterAll(() => issuer.close())

/** Ways to make a file modifiable by other users, with the expected message and hint. */
const ways: readonly (readonly [string, (file: string) => void, RegExp, RegExp])[] = [
  [
    'writable for its group',
    file => chmodSync(file, 0o664),
    /has mode 664, so other users can/,
    /go-w/,
  ],
  ['writable for all', file => chmodSync(file, 0o646), /has mode 646, so other users can/, /go-w/],
  ['of another user', file => chownSync(file, nobody, nobody), /is owned by user 65534/, /chown/],
]
const possible = ways.filter(([name]) => isRoot || !name.includes('user'))

describe.each(possible)('a file %s', (_name, spoil, message, hint) => {
  it('is rejected as a JWKS file at startup, even through a symlink', async () => {
    const link = join(directory, 'link.json')
    rmSync(link, { force: true })
    symlinkSync(jwks, link)
    const options = { jwtIssuer: issuer.name, jwtAudience: [issuer.audience] }
    const start = async (jwtJwksFile: string): Promise<SecureBroker> =>
      SecureBroker.start({ ...options, jwtJwksFile })
    spoil(jwks)
    for (const file of [jwks, link])
      await expect(start(file)).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
        message: expect.stringMatching(new RegExp(`^jwtJwksFile: .*${message.source}`)),
        hint: expect.stringMatching(hint),
      })
    chmodSync(jwks, 0o644)
    if (isRoot) chownSync(jwks, 0, 0)
    const broker = await start(link)
    const client = await broker.connect(await issuer.token({ subject: 'alice' }))
    expect(client).toBeDefined()
    await broker.close()
  })

  it('is rejected on reload, and the previous keys stay in use', async () => {
    let now = 0
    const logged: string[] = []
    const keys = new KeySet(
      { file: jwks },
      () => now,
      why => void logged.push(why),
    )
    const before = await keys.keys()
    expect(before?.keys).toHaveLength(1)
    spoil(jwks)
    now += 3_600_000
    expect(await keys.keys(true)).toBe(before)
    expect(logged).toEqual([expect.stringMatching(message)])
  })

  it("is rejected as the cluster's CA file, at startup and on reload", () => {
    const issued = authority.issue({ names: ['n1'] })
    const { certFile, keyFile } = writeCertificate(directory, 'n1', issued)
    const caFile = join(directory, 'ca.pem')
    rmSync(caFile, { force: true })
    writeFileSync(caFile, authority.cert, { mode: 0o644 })
    const logged: string[] = []
    const log = (fields: object): void => void logged.push(JSON.stringify(fields))
    const files = { certSetting: 'peerTlsCertFile', certFile, keyFile, caFile }
    const open = (): Certificate =>
      Certificate.open('nodes', files, 1_000_000, { info: log, warn: log, error: log })
    const certificate = open()
    spoil(caFile)
    expect(open).toThrow(
      expect.objectContaining({
        code: 'INVALID_CONFIG',
        message: expect.stringMatching(message),
        hint: expect.stringMatching(hint),
      }),
    )
    writeFileSync(caFile, new TestCa('another').cert)
    certificate.reload()
    expect(logged.join()).toMatch(message)
    expect(certificate.current.ca).toBe(authority.cert)
    certificate.close()
  })
})

it('the CLI warns about a CA file that other users can modify', async () => {
  const caFile = join(directory, 'cli-ca.pem')
  writeFileSync(caFile, authority.cert)
  chmodSync(caFile, 0o664)
  const args = ['topic', 'list', '--url', 'ws://127.0.0.1:1', '--ca-file', caFile]
  expect((await run(args)).stderr).toContain(
    `${caFile} has mode 664: other users can change which brokers this command trusts`,
  )
  chmodSync(caFile, 0o644)
  expect((await run(args)).stderr).not.toContain('has mode')
})
