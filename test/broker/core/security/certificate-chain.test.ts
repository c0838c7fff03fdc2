// Certificates are checked as peers will check them, at startup and before a reload takes effect.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import {
  Certificate,
  type CertificateFiles,
  type TlsMaterial,
} from '../../../../broker/core/security/certificate.ts'
import {
  type CertificateOptions,
  TestCa,
  writeCertificate,
} from '../../../support/broker/core/security/certificates.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const directory = suiteDirectory()

const startedAt = Math.floor(Date.now() / 1000) * 1000
const inDays = (days: number): Date => new Date(startedAt + days * 86_400_000)
const [expired, soon] = [{ notAfter: inDays(-0.5) }, { notAfter: inDays(5) }]
const root = new TestCa('root')
const middle = new TestCa('middle', { parent: root })
const other = new TestCa('other')
const original = { ...issue(root), ca: root.cert }

function issue(issuer: TestCa, chain = '', options: Partial<CertificateOptions> = {}): TlsMaterial {
  const { cert, key } = issuer.issue({ names: ['n1'], notAfter: inDays(20), ...options })
  return { cert: cert + chain, key }
}

function write(material: TlsMaterial): CertificateFiles {
  const files = { certSetting: 'certFile', ...writeCertificate(directory, 'own', material) }
  if (material.ca === undefined) return files
  const caFile = join(directory, 'ca.crt')
  writeFileSync(caFile, material.ca, { mode: 0o644 })
  return { ...files, caFile, name: 'n1' }
}

function open(material: TlsMaterial): Certificate {
  const certificate = Certificate.open('test', write(material), 600_000, silentLogger)
  onTestFinished(() => certificate.close())
  return certificate
}

/** Material without `ca` is for a client listener. */
function reloadWith(material: TlsMaterial): Certificate {
  const certificate = open(
    material.ca === undefined ? { cert: original.cert, key: original.key } : original,
  )
  write(material)
  certificate.reload()
  return certificate
}

const ca = root.cert

describe.each<[string, TlsMaterial, RegExp]>([
  ['another CA', { ...issue(other), ca }, /must list its root CA/],
  ['another CA that it includes', { ...issue(other, other.cert), ca }, /SELF_SIGNED/],
  ['another CA of the same name', { ...issue(new TestCa('root')), ca }, /fails verification/],
  ['only another CA file', { ...original, ca: other.cert }, /fails verification/],
  ['an empty CA file', { ...original, ca: '' }, /fails verification/],
  ['a missing intermediate', { ...issue(middle), ca }, /intermediates must follow/],
  ['a missing root', { ...issue(middle), ca: middle.cert }, /must list its root CA/],
  [
    'an issuer that is no CA',
    { ...issue(middle, root.certify(middle, {}, false)), ca },
    /INVALID_/,
  ],
  ['no clientAuth', { ...issue(root, '', { usage: 'serverAuth' }), ca }, /PURPOSE as a client/],
  ['no serverAuth', issue(root, '', { usage: 'clientAuth' }), /lacks serverAuth/],
  [
    'an expired root',
    { ...original, ca: root.certify(root, expired) },
    /ca.crt .*CN=root.* expired/,
  ],
  [
    'a future root',
    { ...original, ca: root.certify(root, { notBefore: inDays(1) }) },
    /not valid until/,
  ],
  ['an expired intermediate', issue(middle, root.certify(middle, expired)), /CN=middle.* expired/],
])('a certificate with %s', (_, material, message) => {
  const finding = {
    code: 'CERTIFICATE_INVALID',
    level: 'degraded',
    text: expect.stringMatching(message),
  }

  it('is reported at startup', async () => {
    const certificate = open(material)
    expect(await until(() => certificate.findings(Date.now())[0])).toEqual(finding)
  })

  it('is not loaded, and is reported until the files are fixed', async () => {
    const certificate = reloadWith(material)
    expect(await until(() => certificate.findings(Date.now())[0])).toEqual(finding)
    expect(original).toMatchObject(certificate.current)
    write(original)
    certificate.reload()
    await until(() => certificate.findings(Date.now()).length === 0)
  })
})

it.each<[string, TlsMaterial, number]>([
  ['a root that expires first', { ...original, ca: root.certify(root, soon) }, 5],
  ['an intermediate that expires first', { ...issue(middle, root.certify(middle, soon)), ca }, 5],
  [
    'such an intermediate in the CA file',
    { ...issue(middle), ca: root.certify(middle, soon) + ca },
    5,
  ],
  ['such an intermediate for clients', issue(middle, root.certify(middle, soon) + ca), 5],
  ['an unused expired CA', { ...original, ca: other.certify(other, expired) + ca }, 20],
  ['an unused expired CA for clients', issue(root, other.certify(other, expired)), 20],
  ['an expired version of its root', { ...original, ca: root.certify(root, expired) + ca }, 20],
  ['an expired cross-signed root', { ...issue(root, other.certify(root, expired)), ca }, 20],
  ['only serverAuth for clients', issue(root, '', { usage: 'serverAuth' }), 20],
])(
  'loads a certificate with %s, and reports the expiry of its chain',
  async (_, material, days) => {
    const certificate = reloadWith(material)
    await until(
      () => certificate.current.cert === material.cert && certificate.current.ca === material.ca,
    )
    expect(certificate.expiresAt).toBe(inDays(days).getTime())
    const note = {
      code: 'CERTIFICATE_RENEWAL_DUE',
      level: 'note',
      text: expect.stringContaining('replace the CA certificate'),
    }
    expect(certificate.findings(Date.now())).toEqual(days === 5 ? [note] : [])
  },
)
