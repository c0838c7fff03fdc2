// The token for Amazon MSK's IAM access control: a presigned URL (AWS Signature Version 4) for the action
// `kafka-cluster:Connect`, which a client sends with OAUTHBEARER.

import aws4 from 'aws4'
import {
  encodeQuery,
  formatSigningTime,
  type S3Credentials,
} from '../../../loglets/s3/signature.ts'

const lifetimeSeconds = 900

/** The region in the name of an MSK broker, which is given as `HOST:PORT`. */
export function findMskRegion(hosts: readonly string[]): string | undefined {
  const pattern = /\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?:/i
  return hosts.map(host => pattern.exec(host)?.[1]?.toLowerCase()).find(each => each !== undefined)
}

/** `atMs` is in ms since 1970. */
export function createMskToken(credentials: S3Credentials, region: string, atMs: number): string {
  const host = `kafka.${region}.amazonaws.com`
  const query = encodeQuery({
    Action: 'kafka-cluster:Connect',
    'X-Amz-Date': formatSigningTime(atMs),
    'X-Amz-Expires': String(lifetimeSeconds),
  })
  const request = { service: 'kafka-cluster', region, host, path: `/?${query}`, signQuery: true }
  const { path } = aws4.sign(request, credentials)
  return Buffer.from(`https://${host}${path}&User-Agent=logloom`).toString('base64url')
}
