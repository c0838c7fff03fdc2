// The broker and the VirtualLog decide by what a provider declares (`LogletProperties`), not by its kind, so that a
// custom loglet gets the same treatment. Naming a kind to construct it, or as a default or a label, is no test.

import { describe, expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

/** Files and folders that test for a kind, and why. */
const exceptions: Readonly<Record<string, string>> = {
  'broker/core/backends/s3.ts': 'constructs the S3 backend',
  'broker/applications/zookeeper/': 'must not store the log on its own ZooKeeper port',
  'broker/cluster/standalone-log.ts':
    "log servers adopt the files of a standalone broker's own loglets",
  'broker/cluster/node/node-membership.ts':
    '`storage` is a bucket, where a node looks for a metastore that has moved',
  'broker/core/config/storage-defaults.ts': '`storage` is a bucket',
  'broker/start/move-segments.ts': '`storage` is a bucket, to which the segments must move',
  'broker/start/open-mirror.ts': 'a mirror is promoted with `storage`, which is a bucket',
  'broker/start/startup-errors.ts': '`storage` is a bucket, which a hint names',
  'broker/start/preflight.ts': '`memory` without `data` selects a broker without a directory',
  'broker/start/open-log.ts': 'constructs the native loglet, which needs no check on other nodes',
}

const kind = `'(s3|memory|native|file|zookeeper|etcd|kafka)(:/*)?'`
const kindTests = [
  // These variables hold a metastore, a protocol, a batch format and the reason for shedding load.
  `(?<!\\b(metastore|protocol|format|source|reason)) [!=]== ${kind}`,
  `(case |\\.(startsWith|includes|has)\\()${kind}`,
  `(Set\\(|Kinds: .* = )\\[${kind}|${kind}\\]\\.includes`,
  '\\b(isInBucket|isNative)\\(',
].map(source => new RegExp(source))
const testsKind = (code: string): boolean => kindTests.some(pattern => pattern.test(code))

describe("a loglet's kind", () => {
  const shared = sourceFiles('loglets').filter(file =>
    /^loglets\/(virtual-log\/|striped\/|[^/]*$)/.test(file),
  )
  const files = [...sourceFiles('broker'), ...shared]
  const users = files.filter(file => testsKind(codeOf(file)))
  const paths = Object.keys(exceptions)

  it('is tested only by the listed exceptions', () => {
    expect(users.filter(file => !paths.some(path => file.startsWith(path)))).toEqual([])
  })

  it('is tested by each listed exception', () => {
    expect(paths.filter(path => !users.some(file => file.startsWith(path)))).toEqual([])
  })

  it("is not known to the core through a backend's modules", () => {
    const core = files.filter(file =>
      /^broker\/(core\/([\w-]+\.ts|(engine|state|maintenance)\/)|service\/)/.test(file),
    )
    expect(core.filter(file => /loglets\/(s3|etcd|kafka|zookeeper)\//.test(codeOf(file)))).toEqual(
      [],
    )
  })

  it.each([
    "backendOf(spec) === 's3'",
    "spec.startsWith('etcd://')",
    "['memory', 'kafka'].includes(kind)",
    "new Set(['zookeeper', 'etcd'])",
    "case 'file':",
  ])('is found in %s', code => expect(testsKind(code)).toBe(true))
})
