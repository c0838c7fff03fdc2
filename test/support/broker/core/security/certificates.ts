// Generates CAs and certificates (X.509 v3, ECDSA on P-256), so that tests need no checked-in keys or external tools.
// They have the extensions of RFC 5280 that strict verification requires, which is Python's default.

import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Issued {
  readonly cert: string
  readonly key: string
}

export interface CertificateOptions extends Validity {
  /** DNS names, and IPv4 addresses. */
  readonly names: readonly string[]
  /** The extended key usage; unrestricted by default. */
  readonly usage?: keyof typeof usages
}

interface Validity {
  readonly notBefore?: Date
  readonly notAfter?: Date
}

const usages = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }
/** A bit string with only bit 5, and two unused bits. */
const keyCertSign = Buffer.from([0x03, 2, 2, 0x04])
const day = 86_400_000

export class TestCa {
  /** The CA's certificate, as PEM. */
  readonly cert: string
  private readonly name: string
  private readonly privateKey: KeyObject

  /** With a `parent`, it is an intermediate CA. */
  constructor(
    name = 'Logloom tests',
    { parent, ...times }: Validity & { readonly parent?: TestCa } = {},
  ) {
    this.name = name
    this.privateKey = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
    this.cert = (parent ?? this).certify(this, times)
  }

  /** Another certificate for a CA's name and key. */
  certify({ name, privateKey }: TestCa, times: Validity, isCa = true): string {
    const constraints = extension('2.5.29.19', seq(bool(isCa)), true)
    const keyUsage = extension('2.5.29.15', keyCertSign, true)
    const extensions = isCa ? [constraints, keyUsage] : [constraints]
    return pem(this.certificate(name, createPublicKey(privateKey), extensions, times))
  }

  issue({ names, usage, ...times }: CertificateOptions): Issued {
    const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const alternatives = seq(...names.map(generalName))
    const der = this.certificate(
      names[0] ?? '',
      publicKey,
      [
        extension('2.5.29.17', alternatives),
        ...(usage ? [extension('2.5.29.37', seq(oid(usages[usage])))] : []),
      ],
      times,
    )
    return { cert: pem(der), key: privateKey.export({ type: 'pkcs8', format: 'pem' }) }
  }

  private certificate(
    subject: string,
    publicKey: KeyObject,
    extensions: readonly Buffer[],
    times: Validity,
  ): Buffer {
    const { notBefore = new Date(Date.now() - day), notAfter = new Date(Date.now() + 30 * day) } =
      times
    const algorithm = seq(oid('1.2.840.10045.4.3.2'))
    const keyIds = [
      extension('2.5.29.14', tagged(0x04, keyId(publicKey))),
      extension('2.5.29.35', seq(tagged(0x80, keyId(createPublicKey(this.privateKey))))),
    ]
    const body = seq(
      tagged(0xa0, integer(Buffer.from([2]))),
      integer(Buffer.concat([Buffer.from([1]), randomBytes(8)])),
      algorithm,
      distinguishedName(this.name),
      seq(time(notBefore), time(notAfter)),
      distinguishedName(subject),
      publicKey.export({ type: 'spki', format: 'der' }),
      tagged(0xa3, seq(...extensions, ...keyIds)),
    )
    return seq(body, algorithm, bitString(sign('sha256', body, this.privateKey)))
  }
}

/** Writes certificate and key into a directory. */
export function writeCertificate(
  directory: string,
  name: string,
  { cert, key }: Issued,
): { readonly certFile: string; readonly keyFile: string } {
  const certFile = join(directory, `${name}.crt`)
  const keyFile = join(directory, `${name}.key`)
  writeFileSync(certFile, cert)
  writeFileSync(keyFile, key, { mode: 0o600 })
  return { certFile, keyFile }
}

function tagged(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const size =
    length < 0x80
      ? [length]
      : length < 0x100
        ? [0x81, length]
        : [0x82, Math.floor(length / 0x100), length % 0x100]
  return Buffer.concat([Buffer.from([tag, ...size]), content])
}

const seq = (...parts: readonly Uint8Array[]): Buffer => tagged(0x30, ...parts)
const integer = (bytes: Uint8Array): Buffer => tagged(0x02, bytes)
const bool = (value: boolean): Buffer => tagged(0x01, Buffer.from([value ? 0xff : 0]))
const bitString = (bytes: Uint8Array): Buffer => tagged(0x03, Buffer.from([0]), bytes)

function oid(text: string): Buffer {
  const [first = 0, second = 0, ...rest] = text.split('.').map(Number)
  const bytes = [first * 40 + second]
  for (const part of rest) {
    const groups = [part % 128]
    for (let left = Math.floor(part / 128); left > 0; left = Math.floor(left / 128))
      groups.unshift((left % 128) + 128)
    bytes.push(...groups)
  }
  return tagged(0x06, Buffer.from(bytes))
}

function distinguishedName(commonName: string): Buffer {
  return seq(tagged(0x31, seq(oid('2.5.4.3'), tagged(0x0c, Buffer.from(commonName)))))
}

function generalName(name: string): Buffer {
  return /^\d+\.\d+\.\d+\.\d+$/.test(name)
    ? tagged(0x87, Buffer.from(name.split('.').map(Number)))
    : tagged(0x82, Buffer.from(name))
}

function time(date: Date): Buffer {
  return tagged(0x18, Buffer.from(date.toISOString().replace(/[-:T]|\.\d+/g, '')))
}

function extension(id: string, value: Buffer, isCritical = false): Buffer {
  return seq(oid(id), ...(isCritical ? [bool(true)] : []), tagged(0x04, value))
}

function keyId(publicKey: KeyObject): Buffer {
  const der = publicKey.export({ type: 'spki', format: 'der' })
  return createHash('sha256').update(der).digest().subarray(0, 20)
}

function pem(der: Buffer): string {
  const lines = der.toString('base64').match(/.{1,64}/g) ?? []
  return `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`
}
