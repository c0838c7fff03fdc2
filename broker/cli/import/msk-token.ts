// The token for Amazon MSK's IAM access control: a presigned URL (AWS Signature Version 4) for the action
// `kafka-cluster:Connect`, which a client sends with OAUTHBEARER.

import {
  emptyBodyHash,
  encodeQuery,
  formatSigningTime,
  type S3Credentials,
  sign,
} from '../../../loglets/s3/signature.ts'

const lifetimeSeconds = 900

/** The region in the name of an MSK broker, which is given as `HOST:PORT`. */
export function findMskRegion(hosts: readonly string[]): string | undefined {
  const pattern = /\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?:/i
  return hosts.map(host => pattern.exec(host)?.[1]?.toLowerCase()).find(each => each !== undefined)
}

/** `atMs` is in ms since 1970. */
export function createMskToken(credentials: S3Credentials, region: string, atMs: number): string {
  const { accessKeyId, sessionToken } = credentials
  const host = `kafka.${region}.amazonaws.com`
  const time = formatSigningTime(atMs)
  const scope = `${time.slice(0, 8)}/${region}/kafka-cluster/aws4_request`
  const query = encodeQuery({
    Action: 'kafka-cluster:Connect',
    'X-Amz-Algorithm': 'AWS4-HMAC-SHA256',
    'X-Amz-Credential': `${accessKeyId}/${scope}`,
    'X-Amz-Date': time,
    'X-Amz-Expires': String(lifetimeSeconds),
    'X-Amz-SignedHeaders': 'host',
    ...(sessionToken !== undefined && { 'X-Amz-Security-Token': sessionToken }),
  })
  const canonical = ['GET', '/', query, `host:${host}`, '', 'host', emptyBodyHash].join('\n')
  const signature = sign(canonical, time, scope, credentials)
  const url = `https://${host}/?${query}&X-Amz-Signature=${signature}&User-Agent=logloom`
  return Buffer.from(url).toString('base64url')
}
