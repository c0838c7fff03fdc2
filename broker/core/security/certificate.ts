// Loads a TLS certificate and its key from files, and reloads them periodically so that rotation needs no restart.
//
// New files are reported and ignored if they are unreadable or do not match, if peers would reject the certificate, if
// another user owns the key, or if another user can modify the CA file. The previous files then stay in use. At startup
// there are none, so a certificate that peers would reject is reported and used until the files are replaced. All files
// are read on every check, which detects replacement by rename, by symlink or in place.

import { readFileSync } from 'node:fs'
import { checkServerIdentity, createSecureContext, type SecureContext } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { LogloomError } from '../../../wire/errors.ts'
import { decodeLeniently } from '../../../wire/text/text-input.ts'
import { type Finding, finding } from '../host/health.ts'
import type { BrokerLogger } from '../host/logger.ts'
import {
  buildChain,
  type CertificateChain,
  type ChainLink,
  firstToExpire,
  parseCertificates,
} from './certificate-chain.ts'
import { readOwnedFile } from './file-owner.ts'
import { tryHandshake } from './trial-handshake.ts'
import { readTrustAnchor } from './trust-anchor.ts'

export interface CertificateFiles {
  /** The setting that names the certificate file, for messages. */
  readonly certSetting: string
  readonly certFile: string
  readonly keyFile: string
  /** The CA certificates used to verify the peer. */
  readonly caFile?: string
  /** The host name that peers expect, if there is only one. */
  readonly name?: string
}

export interface TlsMaterial {
  readonly cert: string
  readonly key: string
  readonly ca?: string
}

/** TLS 1.0 and 1.1 are deprecated (RFC 8996). */
export const minVersion = 'TLSv1.2'
const dayMs = 86_400_000
const warnMs = 7 * dayMs
/** The remaining lifetime below which health is degraded. It is scaled down for short-lived certificates. */
const urgentMs = (lifetimeMs: number): number => Math.min(2 * dayMs, lifetimeMs / 10)
/** A check can run between the replacement of the certificate and of the key, so a failure is rechecked. */
const recheckMs = 1000
/** The OIDs of serverAuth and anyExtendedKeyUsage (RFC 5280, 4.2.1.12). */
const serverUsages = ['1.3.6.1.5.5.7.3.1', '2.5.29.37.0']

interface Loaded {
  readonly material: TlsMaterial
  readonly context: SecureContext
  readonly chain: CertificateChain
  /** Why the trial handshake failed. */
  readonly rejection?: string | undefined
}

export class Certificate {
  /** `clients` or `nodes`. */
  readonly listener: string
  private readonly files: CertificateFiles
  private readonly logger: BrokerLogger
  private readonly listeners = new Set<() => void>()
  private loaded: Loaded
  private verifying: Loaded | undefined
  /** The last files that passed the trial handshake. */
  private accepted: TlsMaterial | undefined
  private reportedError: string | undefined
  /** The error from the last check. It is reported once, and only if it persists. */
  private lastError: string | undefined
  private timer: ReturnType<typeof setInterval> | undefined
  private recheckTimer: ReturnType<typeof setTimeout> | undefined

  private constructor(listener: string, files: CertificateFiles, logger: BrokerLogger) {
    this.listener = listener
    this.files = files
    this.logger = logger
    this.loaded = load(files)
  }

  /** Reads the files, and checks them every `reloadMs`. @throws INVALID_CONFIG */
  static open(
    listener: string,
    files: CertificateFiles,
    reloadMs: number,
    logger: BrokerLogger,
  ): Certificate {
    try {
      const certificate = new Certificate(listener, files, logger)
      certificate.timer = setInterval(() => certificate.check(false), reloadMs).unref()
      certificate.verify(certificate.loaded, loaded => certificate.start(loaded))
      return certificate
    } catch (error) {
      throw new LogloomError(
        'INVALID_CONFIG',
        `${files.certSetting}: ${(error as Error).message}`,
        { key: files.certSetting },
        {
          cause: error,
          hint:
            (error instanceof LogloomError ? error.hint : undefined) ??
            'provide a PEM certificate, followed by its chain, and its PEM key',
        },
      )
    }
  }

  get current(): TlsMaterial {
    return this.loaded.material
  }

  /** The TLS context for outgoing connections. */
  get context(): SecureContext {
    return this.loaded.context
  }

  /** The earliest expiry in its chain, as Unix time in ms. */
  get expiresAt(): number {
    return firstToExpire(this.loaded.chain).expiresAt
  }

  /** Why peers would reject the current certificate, as far as can be determined locally. */
  fault(now = Date.now()): string | undefined {
    return faultOf(this.loaded, this.files, now)
  }

  /** Calls `fn` whenever a new certificate has been loaded. */
  onChange(fn: () => void): void {
    this.listeners.add(fn)
  }

  /** Checks the files now, and reports errors without a recheck. With a CA file, that takes a few milliseconds. */
  reload(): void {
    this.check(true)
  }

  findings(now: number): readonly Finding[] {
    const first = firstToExpire(this.loaded.chain)
    const { expiresAt } = first
    const fault = this.fault(now)
    const remainingMs = expiresAt - now
    const lifetimeMs = expiresAt - first.startsAt
    const subject = first === this.loaded.chain[0] ? 'the certificate' : `${describeCa(first)} in`
    const expiry = `replace ${subject} ${first.file}: it expires at ${new Date(expiresAt).toISOString()}`
    return [
      ...(this.reportedError === undefined
        ? []
        : [
            finding(
              'CERTIFICATE_INVALID',
              `fix the certificate files; the previous certificate is still in use: ${this.reportedError}`,
            ),
          ]),
      ...(fault !== undefined
        ? [finding('CERTIFICATE_INVALID', `replace the certificate: ${fault}`)]
        : remainingMs < urgentMs(lifetimeMs)
          ? [finding('CERTIFICATE_EXPIRING', expiry)]
          : remainingMs < warnMs
            ? [finding('CERTIFICATE_RENEWAL_DUE', expiry)]
            : []),
    ]
  }

  close(): void {
    this.verifying = undefined
    clearInterval(this.timer)
    clearTimeout(this.recheckTimer)
  }

  private start(loaded: Loaded): void {
    const { files, listener } = this
    this.loaded = loaded
    const fault = this.fault()
    if (fault === undefined) return
    const hint = `replace the file (no restart needed)${files.name === undefined ? '' : ', or correct --node'}`
    this.logger.error(
      { listener, error: `${files.certSetting}: ${fault}`, hint },
      'peers will reject this certificate',
    )
  }

  private check(isExplicit: boolean): void {
    clearTimeout(this.recheckTimer)
    this.verifying = undefined
    try {
      this.verify(load(this.files), loaded => this.adopt(loaded, isExplicit))
    } catch (error) {
      this.reject((error as Error).message, isExplicit)
    }
  }

  /** Calls `then` at once, unless a handshake is needed. A later check cancels the call. */
  private verify(loaded: Loaded, then: (verified: Loaded) => void): void {
    const { material } = loaded
    if (material.ca === undefined || faultOf(loaded, this.files, Date.now()) !== undefined)
      return then(loaded)
    if (isDeepStrictEqual(material, this.accepted)) return then(loaded)
    this.verifying = loaded
    void tryHandshake({ ...material, minVersion }).then(rejection => {
      if (rejection === undefined) this.accepted = material
      if (this.verifying === loaded) then({ ...loaded, rejection })
    })
  }

  private adopt(loaded: Loaded, isExplicit: boolean): void {
    const isChanged = !isDeepStrictEqual(loaded.material, this.current)
    const fault = faultOf(loaded, this.files, Date.now())
    const isWorse =
      this.fault() === undefined || firstToExpire(loaded.chain).expiresAt < this.expiresAt
    if (isChanged && fault !== undefined && isWorse) return this.reject(fault, isExplicit)
    this.lastError = undefined
    this.reportedError = undefined
    // The same files can have another chain by now.
    this.loaded = loaded
    if (!isChanged) return
    this.logger.info(
      { listener: this.listener, expiresAt: new Date(this.expiresAt).toISOString() },
      'loaded a new certificate',
    )
    for (const fn of this.listeners) fn()
  }

  private reject(message: string, isExplicit: boolean): void {
    const reason = `${this.files.certSetting}: ${message}`
    const isNew = this.reportedError !== reason
    if (isNew && (isExplicit || this.lastError === reason)) {
      this.reportedError = reason
      this.logger.error({ listener: this.listener, error: reason }, 'ignoring the new certificate')
    } else if (isNew) this.recheckTimer = setTimeout(() => this.check(false), recheckMs).unref()
    this.lastError = reason
  }
}

function faultOf(
  { chain, rejection }: Loaded,
  { certFile, caFile, name }: CertificateFiles,
  now: number,
): string | undefined {
  const [leaf] = chain
  for (const link of chain) {
    const subject = `${link.file} contains ${link === leaf ? 'a certificate that' : `${describeCa(link)}, which`}`
    if (link.expiresAt <= now)
      return `${subject} expired at ${new Date(link.expiresAt).toISOString()}`
    // The message omits the current time so that it is identical on each check and is reported only once.
    if (link.startsAt > now)
      return `${subject} is not valid until ${new Date(link.startsAt).toISOString()} by this host's clock`
  }
  const mismatch =
    name === undefined ? undefined : checkServerIdentity(name, leaf.certificate.toLegacyObject())
  if (mismatch !== undefined) {
    return `${certFile} contains a certificate that does not match this node's name ${name}: ${mismatch.message}`
  }
  // Node's `keyUsage` is the extended key usage.
  const usages = leaf.certificate.keyUsage as readonly string[] | undefined
  if (usages?.some(usage => serverUsages.includes(usage)) === false) {
    return `${certFile} contains a certificate whose extended key usage lacks serverAuth`
  }
  if (rejection === undefined) return undefined
  const remedy = rejection.startsWith('INVALID_PURPOSE')
    ? 'its key usage must allow serverAuth and clientAuth, and its issuers must be CAs'
    : 'the CA file of each node must list its root CA, and its intermediates must follow it'
  return `${certFile} fails verification against ${caFile} (${rejection}): ${remedy}`
}

function describeCa({ certificate }: ChainLink): string {
  // Node omits an empty subject.
  const { subject }: { readonly subject?: string } = certificate
  return `the CA certificate "${subject?.replaceAll('\n', ', ') ?? ''}"`
}

/** @throws if the files are unreadable or do not match; the message never includes their content */
function load(files: CertificateFiles): Loaded {
  const cert = decodeLeniently(readFileSync(files.certFile), files.certFile)
  const key = readKey(files.keyFile)
  const ca = files.caFile === undefined ? undefined : readTrustAnchor(files.caFile)
  const material = { cert, key, ...(ca === undefined ? {} : { ca }) }
  const parse = (pem: string, file: string): readonly ChainLink[] =>
    inFile(file, () => parseCertificates(pem, file))
  const [leaf, ...sent] = parse(cert, files.certFile)
  if (leaf === undefined) throw new Error(`${files.certFile}: the file has no PEM certificate`)
  const trusted = files.caFile === undefined ? undefined : parse(ca ?? '', files.caFile)
  const context = inFile(`${files.certFile} with ${files.keyFile}`, () =>
    createSecureContext({ ...material, minVersion }),
  )
  return { material, context, chain: buildChain([leaf, ...sent], trusted, Date.now()) }
}

function readKey(file: string): string {
  const { text, foreign } = readOwnedFile(file)
  if (foreign === undefined) return text
  throw new LogloomError('INVALID_CONFIG', foreign.message, {}, { hint: foreign.hint })
}

function inFile<T>(file: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new Error(`${file}: ${(error as Error).message}`, { cause: error })
  }
}
