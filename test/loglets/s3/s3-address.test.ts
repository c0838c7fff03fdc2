import { describe, expect, it } from 'vitest'
import { parseS3Address, targetOf } from '../../../loglets/s3/s3-address.ts'

describe('the address of an s3 log', () => {
  it('determines the request target', () => {
    const cases = [
      ['logs', 'https://logs.s3.eu-west-1.amazonaws.com'],
      ['logs/a/b', 'https://logs.s3.eu-west-1.amazonaws.com'],
      ['my.logs', 'https://s3.eu-west-1.amazonaws.com/my.logs'],
      ['logs?path-style=true', 'https://s3.eu-west-1.amazonaws.com/logs'],
      ['logs?endpoint=http://127.0.0.1:9000', 'http://127.0.0.1:9000/logs'],
      ['logs?endpoint=http://[::1]:9000/', 'http://[::1]:9000/logs'],
      ['logs?endpoint=https://host.example/store/s3', 'https://host.example/store/s3/logs'],
      ['logs?endpoint=https://host.example&path-style=false', 'https://logs.host.example'],
      [
        'logs?endpoint=https://s3.dualstack.eu-west-1.amazonaws.com',
        'https://logs.s3.dualstack.eu-west-1.amazonaws.com',
      ],
    ] as const
    for (const [address, expected] of cases) {
      const { isSecure, host, path } = targetOf(parseS3Address(address), 'eu-west-1')
      expect(`${isSecure ? 'https' : 'http'}://${host}${path}`).toBe(expected)
    }
    expect(targetOf(parseS3Address('logs'), 'cn-north-1').host).toBe(
      'logs.s3.cn-north-1.amazonaws.com.cn',
    )
  })

  it('has the prefix of all keys', () => {
    expect(parseS3Address('logs').prefix).toBe('')
    expect(parseS3Address('logs/a/b/').prefix).toBe('a/b/')
  })

  it('is rejected with a reason if it is invalid', () => {
    const cases = [
      ['', 'a host is missing'],
      ['Logs', '"Logs" is not a valid bucket name'],
      ['a,b', '2 hosts, the limit is 1'],
      ['logs--usw2-az1--x-s3', 'directory bucket'],
      ['key:secret@logs', 'must not contain a user or password'],
      ['logs?secret-key=x', 'must not contain secret-key'],
      ['logs?acl=x', 'unknown option acl'],
      ['logs?sse=kms', 'use AES256, aws:kms, aws:kms:dsse'],
      ['logs?sse=AES256&kms-key=alias/a', 'kms-key needs sse=aws:kms'],
      ['logs?kms-key=a%0Ab', 'is not a key id'],
      ['logs?bucket-key=true', 'bucket-key needs sse=aws:kms'],
      ['logs?storage-class=standard', 'is not a name such as STANDARD_IA'],
      ['logs?storage-class=GLACIER', 'must be restored before they can be read'],
      ['logs?storage-class=DEEP_ARCHIVE', 'must be restored before they can be read'],
      ['logs?region=a/b', 'is not a valid region name'],
      ['logs?path-style=yes', 'path-style must be true or false'],
      ['logs?endpoint=minio:9000', 'is not a URL'],
      ['logs?endpoint=ftp://minio', 'is not a URL'],
      ['logs?endpoint=http://a:b@minio', 'must not contain credentials'],
      ['logs?endpoint=http://minio?region=x', 'separate spec options with &'],
    ] as const
    for (const [address, why] of cases) expect(() => parseS3Address(address), address).toThrow(why)
  })
})
