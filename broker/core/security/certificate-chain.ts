// Builds the chain that a peer uses for a certificate, to find out when it expires. It does not decide trust.

import { X509Certificate } from 'node:crypto'
import { rootCertificates } from 'node:tls'

export interface ChainLink {
  readonly certificate: X509Certificate
  /** The file that contains it. */
  readonly file: string
  /** Unix times in ms. */
  readonly startsAt: number
  readonly expiresAt: number
}

/** The leaf comes first. */
export type CertificateChain = readonly [ChainLink, ...ChainLink[]]

const pemPattern = /-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]+-----END \1-----/g
let publicRoots: readonly X509Certificate[] | undefined

/** Like Node's TLS, it stops at a malformed certificate. @throws if that is the first one */
export function parseCertificates(pem: string, file: string): readonly ChainLink[] {
  const links: ChainLink[] = []
  try {
    for (const [block] of pem.matchAll(pemPattern)) {
      const certificate = new X509Certificate(block)
      const { validFrom, validTo } = certificate
      links.push({
        certificate,
        file,
        startsAt: Date.parse(validFrom),
        expiresAt: Date.parse(validTo),
      })
    }
  } catch (error) {
    if (links.length === 0) throw error
  }
  return links
}

/**
 * Like OpenSSL, it prefers a `trusted` issuer to one that is sent with the leaf, and a valid one to an expired one.
 * Without `trusted`, it ends below a public root, since clients do not use that root's cross-signed version.
 */
export function buildChain(
  [leaf, ...sent]: CertificateChain,
  trusted: readonly ChainLink[] | undefined,
  now: number,
): CertificateChain {
  const chain: [ChainLink, ...ChainLink[]] = [leaf]
  const isValid = (link: ChainLink): number => Number(link.startsAt <= now && now < link.expiresAt)
  let last = leaf.certificate
  const findIssuer = (links: readonly ChainLink[]): ChainLink | undefined =>
    links
      .filter(link => !chain.includes(link) && isIssuedBy(last, link.certificate))
      .sort((a, b) => isValid(b) - isValid(a) || b.expiresAt - a.expiresAt)[0]
  while (!isIssuedBy(last, last)) {
    const issuer = findIssuer(trusted ?? []) ?? findIssuer(sent)
    if (issuer === undefined || (trusted === undefined && chain.length > 1 && hasPublicRoot(last)))
      break
    chain.push(issuer)
    last = issuer.certificate
  }
  return chain
}

export function firstToExpire(chain: CertificateChain): ChainLink {
  return chain.reduce((first, link) => (link.expiresAt < first.expiresAt ? link : first))
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

function hasPublicRoot(certificate: X509Certificate): boolean {
  publicRoots ??= rootCertificates.map(pem => new X509Certificate(pem))
  return publicRoots.some(root => isIssuedBy(certificate, root))
}
