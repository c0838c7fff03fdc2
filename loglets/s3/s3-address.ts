// Parses the address of an `s3` loglet: `s3://BUCKET[/PREFIX][?endpoint=URL&region=NAME&…]`.
//
// Every broker must resolve an address to the same objects, so the endpoint never comes from the environment. The
// region may, because AWS bucket names are global and AWS redirects to the right region.

import { parseAddress } from '../backend-address.ts'
import { parseFlushInterval } from '../block/flush-interval.ts'
import { LogletSpecError } from '../contract.ts'
import { formatSpec, leafKindOf, leafOf, parseSpec } from '../spec.ts'
import { type PutOptions, parsePutOptions, putOptionNames } from './put-options.ts'

export interface S3Address extends PutOptions {
  readonly bucket: string
  /** Prefix of every key: empty, or ending in a slash. */
  readonly prefix: string
  /** `http[s]://HOST[:PORT][/PATH]`. Undefined: AWS. */
  readonly endpoint?: string
  readonly region?: string
  /** Whether the bucket goes in the request path instead of the host name. */
  readonly pathStyle: boolean
  /** See `block/flush-interval.ts`. */
  readonly flushMs?: number
}

/** Where requests for a bucket go. */
export interface S3Target {
  readonly isSecure: boolean
  /** With the port, unless it is the default one. */
  readonly host: string
  /** The encoded path that precedes `/KEY`: `/BUCKET`, or empty. */
  readonly path: string
}

/** The options that say how to reach the bucket. All others say how to write to it. */
const connectionOptionNames = ['endpoint', 'region', 'path-style']

const example = 's3://my-bucket/logloom?region=eu-west-1'
const bucketPattern = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/
/** Restrictive, because the region becomes part of a host name. */
export const regionPattern = /^[a-z0-9-]{1,64}$/
const awsPattern = /\.amazonaws\.com(\.cn)?(:\d+)?$/

/** `address` is what follows `s3://` in a spec. @throws {LogletSpecError} */
export function parseS3Address(address: string): S3Address {
  const invalid = (problem: string): LogletSpecError =>
    new LogletSpecError(`s3://: ${problem}; for example ${example}`)
  const { hosts, path, options } = parseAddress('s3', address, {
    hostsMax: 1,
    options: [...connectionOptionNames, ...putOptionNames, 'flush'],
    example,
  })
  const [bucket = ''] = hosts
  if (!bucketPattern.test(bucket))
    throw invalid(`"${bucket.slice(0, 80)}" is not a valid bucket name`)
  if (bucket.endsWith('--x-s3'))
    throw invalid(
      `${bucket} is a directory bucket, which does not list keys in order: use a general purpose bucket`,
    )
  const { region, 'path-style': style } = options
  if (region !== undefined && !regionPattern.test(region))
    throw invalid(`region=${region.slice(0, 80)} is not a valid region name`)
  if (style !== undefined && style !== 'true' && style !== 'false')
    throw invalid('path-style must be true or false')
  const endpoint =
    options.endpoint === undefined ? undefined : endpointOf(options.endpoint, invalid)
  // AWS prefers virtual-hosted style, but its certificate does not cover bucket names with dots. Other stores rarely
  // have a DNS name per bucket.
  const needsPath = !isAws(endpoint) || bucket.includes('.')
  return {
    bucket,
    prefix: path === '' ? '' : `${path}/`,
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(region === undefined ? {} : { region }),
    pathStyle: style === undefined ? needsPath : style === 'true',
    ...parsePutOptions(options, invalid),
    ...(options.flush === undefined ? {} : { flushMs: parseFlushInterval(options.flush) }),
  }
}

/** `region` is used only if there is no endpoint. */
export function targetOf({ bucket, endpoint, pathStyle }: S3Address, region: string): S3Target {
  const url = new URL(endpoint ?? `https://s3.${region}.${awsDomainOf(region)}`)
  const path = url.pathname.replace(/\/$/, '')
  return {
    isSecure: url.protocol === 'https:',
    host: pathStyle ? url.host : `${bucket}.${url.host}`,
    path: pathStyle ? `${path}/${bucket}` : path,
  }
}

/** Whether the leaves of a spec are in a bucket, as `storage` requires. */
export const isInBucket = (spec: string): boolean => leafKindOf(spec) === 's3'

/** `Chain.location` for a spec in a bucket; any other spec yields its leaf. @throws {LogletSpecError} */
export function locationOf(spec: string): string {
  const leaf = leafOf(parseSpec(spec))
  return isInBucket(spec) ? `s3://${s3LocationOf(leaf.address ?? '')}` : formatSpec(leaf)
}

/** Equal for all addresses of the same objects. @throws {LogletSpecError} */
export function s3LocationOf(address: string): string {
  const { bucket, prefix, endpoint } = parseS3Address(address)
  return `${bucket}/${prefix}${isAws(endpoint) ? '' : `?endpoint=${endpoint}`}`
}

/** The address with only the options that a reader needs, and otherwise unchanged. */
export function withoutWriteOptions(address: string): string {
  const [, path = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(address) ?? []
  const kept = query
    .split('&')
    .filter(pair => connectionOptionNames.includes(pair.split('=')[0] ?? ''))
  return kept.length === 0 ? path : `${path}?${kept.join('&')}`
}

function isAws(endpoint: string | undefined): boolean {
  return endpoint === undefined || awsPattern.test(new URL(endpoint).host)
}

function awsDomainOf(region: string): string {
  return region.startsWith('cn-') ? 'amazonaws.com.cn' : 'amazonaws.com'
}

function endpointOf(text: string, invalid: (problem: string) => LogletSpecError): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.host === '')
    throw invalid(`endpoint=${text.slice(0, 80)} is not a URL such as https://minio.example:9000`)
  if (url.username !== '' || url.password !== '')
    throw invalid(
      'a spec is stored in the log and must not contain credentials: configure them on each broker',
    )
  if (url.search !== '' || url.hash !== '')
    throw invalid('an endpoint must not contain ? or #; separate spec options with &')
  return url.href.replace(/\/$/, '')
}
