// The options of an `s3://` address that apply to new objects: server-side encryption and the storage class. Reads do
// not depend on them.

/** The names of the address options. */
export const putOptionNames = ['sse', 'kms-key', 'bucket-key', 'storage-class'] as const

export interface PutOptions {
  /** The headers of every PUT. */
  readonly encryption: Readonly<Record<string, string>>
  /** Only for large blocks; see `s3-store.ts`. */
  readonly storageClass?: string
}

const kms = 'aws:kms'
const algorithms = ['AES256', kms, 'aws:kms:dsse']
/** A key id, an alias, or the ARN of either. */
const kmsKeyPattern = /^[\w:/.-]+$/
/** Other stores have classes of their own, so the probe finds out whether a class exists. */
const classPattern = /^[A-Z][A-Z0-9_]{0,63}$/
const archiveClasses = ['GLACIER', 'DEEP_ARCHIVE']

/** @throws the result of `invalid` */
export function parsePutOptions(
  options: Readonly<Record<string, string>>,
  invalid: (problem: string) => Error,
): PutOptions {
  const { 'kms-key': key, 'bucket-key': bucketKey, 'storage-class': storageClass } = options
  const sse = options.sse ?? (key === undefined ? undefined : kms)
  if (sse !== undefined && !algorithms.includes(sse))
    throw invalid(`sse=${sse.slice(0, 80)} is unknown: use ${algorithms.join(', ')}`)
  if (key !== undefined && !kmsKeyPattern.test(key))
    throw invalid(`kms-key=${key.slice(0, 80)} is not a key id, an alias/NAME or an ARN`)
  if (key !== undefined && sse === 'AES256') throw invalid(`kms-key needs sse=${kms}`)
  if (bucketKey !== undefined && bucketKey !== 'true' && bucketKey !== 'false')
    throw invalid('bucket-key must be true or false')
  if (bucketKey !== undefined && sse !== kms) throw invalid(`bucket-key needs sse=${kms}`)
  if (storageClass !== undefined && !classPattern.test(storageClass))
    throw invalid(`storage-class=${storageClass.slice(0, 80)} is not a name such as STANDARD_IA`)
  if (storageClass !== undefined && archiveClasses.includes(storageClass))
    throw invalid(
      `objects in ${storageClass} must be restored before they can be read: use GLACIER_IR or STANDARD_IA`,
    )
  const header = 'x-amz-server-side-encryption'
  return {
    encryption: {
      ...(sse === undefined ? {} : { [header]: sse }),
      ...(key === undefined ? {} : { [`${header}-aws-kms-key-id`]: key }),
      ...(bucketKey === undefined ? {} : { [`${header}-bucket-key-enabled`]: bucketKey }),
    },
    ...(storageClass === undefined ? {} : { storageClass }),
  }
}
