// Classifies S3 errors: whether a retry may help, whether a write may have taken effect, and what an operator can do.

import type { StoreErrorReason } from '../block/block-store.ts'
import type { HttpError, HttpResponse } from './http-client.ts'
import type { S3Address } from './s3-address.ts'
import { textOf } from './xml.ts'

/** The IAM action that a request needs. */
export type S3Permission = 's3:PutObject' | 's3:GetObject' | 's3:ListBucket' | 's3:DeleteObject'

export interface S3Failure {
  readonly reason: StoreErrorReason
  /** The S3 error code, or else the HTTP status or system error code. */
  readonly code: string
  /** The problem and its remedy. */
  readonly description: string
  /** The same request may succeed later. */
  readonly isTransient: boolean
  /** A write may have taken effect, or may still. */
  readonly isAmbiguous: boolean
  /** Different credentials may help. */
  readonly isCredentialError: boolean
}

const credentialCodes = new Set([
  'AccessDenied',
  'ExpiredToken',
  'InvalidAccessKeyId',
  'InvalidToken',
  'SignatureDoesNotMatch',
  'TokenRefreshRequired',
])
const fullCodes = new Set([
  'InsufficientCapacity',
  'QuotaExceeded',
  'XMinioAdminBucketQuotaExceeded',
  'XMinioStorageFull',
])
const corruptionCodes = new Set(['BadDigest', 'XAmzContentSHA256Mismatch'])
const transientStatuses = new Set([408, 409, 429, 500, 502, 503, 504])
/** How much of an error response is parsed. */
const errorBytes = 4096

/** `keySource` says where the credentials came from. */
export function classifyResponse(
  response: HttpResponse,
  address: S3Address,
  permission: S3Permission,
  keySource: string,
): S3Failure {
  const { bucket, storageClass } = address
  const { status } = response
  const text = errorText(response)
  const code = textOf(text, 'Code') ?? `HTTP ${status}`
  const detail = (textOf(text, 'Message') ?? text).slice(0, 200).trim() || 'no reason given'
  const failure = (
    reason: StoreErrorReason,
    description: string,
    overrides: Partial<S3Failure> = {},
  ): S3Failure => ({
    reason,
    code,
    description: `${description} (${code})`,
    isTransient: false,
    isAmbiguous: false,
    isCredentialError: false,
    ...overrides,
  })
  if (fullCodes.has(code) || status === 507)
    return failure('full', 'the store is full or over its quota: free up space, or raise the quota')
  if (code === 'NoSuchBucket')
    return failure('failed', `bucket ${bucket} does not exist: create it`)
  if (code === 'RequestTimeTooSkewed')
    return failure('denied', "this machine's clock differs from the store's: correct it")
  if (code === 'AccessDenied') {
    const remedy = deniedRemedy(text, address, permission, keySource)
    return failure('denied', remedy, { isCredentialError: true })
  }
  if (code === 'KMS.ThrottlingException' || code === 'ThrottlingException')
    return failure('unreachable', 'KMS limits the request rate: use sse=aws:kms&bucket-key=true', {
      isTransient: true,
    })
  // AWS has `KMS.DisabledException` and others; MinIO has `kms:KeyNotFound`.
  if (/^kms[.:]/i.test(code) && status < 500)
    return failure(
      'denied',
      `the KMS key cannot be used: ${detail}: name an enabled key in the bucket's region with kms-key`,
    )
  if (code === 'NotImplemented' && /encryption|KMS/.test(detail))
    return failure('unsupported', `${detail}: set up the store's KMS, or remove sse and kms-key`)
  if (code === 'InvalidStorageClass')
    return failure('unsupported', `the store has no class ${storageClass}: change storage-class`)
  if (code === 'InvalidObjectState')
    return failure(
      'denied',
      'an object is archived: restore it, and do not archive objects under this prefix',
    )
  if (credentialCodes.has(code) || status === 401 || status === 403)
    return failure('denied', `the access key from ${keySource} was rejected: correct or renew it`, {
      isCredentialError: true,
    })
  // MinIO returns this when its disk is full.
  if (code === 'IncompleteBody')
    return failure(
      'unreachable',
      'the store received only part of an object: its disk may be full',
      {
        isTransient: true,
      },
    )
  if (corruptionCodes.has(code))
    return failure('unreachable', 'an object was corrupted in transit to the store', {
      isTransient: true,
    })
  if (code === 'RequestTimeout' || transientStatuses.has(status))
    return failure('unreachable', `the store is overloaded or failing: ${detail}`, {
      isTransient: true,
      isAmbiguous: status >= 500,
    })
  if (status === 405 || status === 501)
    return failure(
      'unsupported',
      'the store does not support a required request: use another store',
    )
  return failure('failed', detail)
}

/** AWS names the missing action and the kind of policy, but only to a caller in its own account or organization. */
function deniedRemedy(
  text: string,
  { bucket, encryption }: S3Address,
  permission: S3Permission,
  keySource: string,
): string {
  const needed = `${permission} on ${bucket} to the access key from ${keySource}`
  const forKms = 'kms:GenerateDataKey and kms:Decrypt on the KMS key'
  if (/perform: kms:/.test(text)) return `grant ${forKms} to the access key from ${keySource}`
  if (text.includes('explicit deny'))
    return `a policy denies ${needed}: change it, or add the sse or kms-key option that it requires`
  if (text.includes('perform: s3:ListBucket'))
    return `grant s3:ListBucket on ${bucket} to the access key from ${keySource}`
  const isOnObject = permission === 's3:GetObject' || permission === 's3:PutObject'
  const usesKms = Object.values(encryption).some(value => value.startsWith('aws:kms'))
  const others = [
    // Without it, AWS denies a read of a missing object.
    ...(permission === 's3:GetObject' ? ['s3:ListBucket'] : []),
    ...(isOnObject && usesKms ? [forKms] : []),
  ]
  return `grant ${needed}${others.length === 0 ? '' : `; it also needs ${others.join(', and ')}`}`
}

const certificateCodes = /^(?:CERT_|ERR_TLS_CERT|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_)/

/** Classifies a request that got no complete response. */
export function classifyTransportError({
  message,
  code = 'no response',
  wasSent,
}: HttpError): S3Failure {
  const isCertificate = certificateCodes.test(code)
  const isPlaintext =
    code === 'EPROTO' && /wrong version number|packet length too long/.test(message)
  const problem = isPlaintext
    ? 'the endpoint does not use TLS: correct its scheme or port'
    : message
  return {
    reason: 'unreachable',
    code,
    description: isCertificate
      ? `${message}: add the issuing CA to NODE_EXTRA_CA_CERTS or AWS_CA_BUNDLE`
      : problem,
    isTransient: !isCertificate,
    isAmbiguous: wasSent,
    isCredentialError: false,
  }
}

/** The bucket's region, if the response says that it is in a different one. */
export function regionOf(response: HttpResponse): string | undefined {
  if (![301, 307, 400].includes(response.status)) return undefined
  const header = response.headers['x-amz-bucket-region']
  return typeof header === 'string' ? header : textOf(errorText(response), 'Region')
}

function errorText({ body }: HttpResponse): string {
  return Buffer.concat(body).toString('utf8', 0, errorBytes)
}
