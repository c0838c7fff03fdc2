// Relative links between pages resolve, and the index of docs/ is complete.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { findingCodes } from '../../broker/core/host/finding-codes.ts'
import { errorTable } from '../../wire/errors.ts'
import { anchorOf, deadLinks, isAlive, linksOf } from './links.ts'
import { markdownFiles, rootDirectory, sourceFiles } from './sources.ts'

const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')

const pages = markdownFiles()

describe('pages', () => {
  it('link only to files and headings that exist', () => {
    expect(pages).toContain('broker/applications/jobs/README.md')
    expect(deadLinks(rootDirectory, pages)).toEqual([])
  })

  it('of docs/ are all in its index, except for the decision records and the areas of the benchmarks', () => {
    const indexed = linksOf(rootDirectory, 'docs/README.md')
    const own = pages.filter(page => /^docs\/(?!internals\/(adr|benchmarks)\/|README)/.test(page))
    expect(own.filter(page => !indexed.includes(page))).toEqual([])
  })

  it('of the manual leave earlier releases to the changelog', () => {
    // The other internals name the releases that tests and benchmarks run.
    const manual = pages.filter(page => /^docs\/(?!internals\/(?!protocol|loglets))/.test(page))
    const release = /(?<![\w.-]|Version )0\.\d+\.\d+\b(?!\.\d)/
    const mentions = manual.flatMap(page =>
      read(page)
        .split('\n')
        .filter(line => release.test(line.replaceAll(/kafka-go [\d.]+/g, ''))),
    )
    expect(mentions).toEqual([])
  })
})

it('messages, comments, alerts and dashboards name only pages and sections that exist', () => {
  const files = [
    ...['wire', 'loglets', 'client', 'broker', 'grafana/source'].flatMap(sourceFiles),
    'grafana/prometheus/rules.yml',
  ]
  const links = files.flatMap(file =>
    [...read(file).matchAll(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?(?:, "([^"\n]+)")?/g)].map(
      ([link, section]) =>
        section === undefined ? link : `${link.split(',')[0]}#${anchorOf(section)}`,
    ),
  )
  expect(links).toContain('docs/operate/alerts.md#logloombrokerdown')
  expect(links).toContain('docs/operate/switch.md#choose-a-loglet')
  expect(links.filter(link => !isAlive(rootDirectory, link))).toEqual([])
})

/** Pages on which every UPPER_CASE word is an error code, a finding code or a known environment variable. */
const handbook = [
  ...`deploy switch cluster disks erase backup recover recover-cluster clocks capacity security repairs`
    .split(' ')
    .map(name => `docs/operate/${name}.md`),
  ...'cli recovery replication faults disk-space restores log-time'
    .split(' ')
    .map(name => `docs/reference/${name}.md`),
  'docs/internals/protocol.md',
]

describe('error codes', () => {
  it('in the pages exist', () => {
    const known = new Set([
      ...Object.keys(errorTable),
      ...Object.keys(findingCodes),
      'LOGLOOM_URL',
      'LOGLOOM_PORT',
      'LOGLOOM_LOG_LEVEL',
      'LOGLOOM_NUM_PARTITIONS',
      'LOGLOOM_TOKEN',
      'LOGLOOM_TOKEN_FILE',
      'LOGLOOM_CA_FILE',
      'LOGLOOM_PROFILE',
      'XDG_CONFIG_HOME',
      'LOGLOOM_INSECURE_PUBLIC',
      'NODE_EXTRA_CA_CERTS',
      // The SDK's warnings and Kafka's errors.
      'LOGLOOM_RECORDS_LOST',
      'LOGLOOM_HISTORY_CHANGED',
      'INVALID_PRODUCER_ID_MAPPING',
      'REQUEST_TIMED_OUT',
      'TRANSACTION_ABORTABLE',
      'UNKNOWN_PRODUCER_ID',
    ])
    const unknown = handbook.flatMap(page => {
      const text = readFileSync(join(rootDirectory, page), 'utf8')
      const words = [...text.matchAll(/\b[A-Z]{3,}(?:_[A-Z]+)+\b/g)].map(match => match[0])
      return words.filter(word => !known.has(word)).map(word => `${page}: ${word}`)
    })
    expect(unknown).toEqual([])
  })
})

describe('README.md', () => {
  const text = readFileSync(join(rootDirectory, 'README.md'), 'utf8')

  it('names scripts that package.json has', () => {
    const { scripts } = JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as {
      scripts: Readonly<Record<string, string>>
    }
    const named = [...text.matchAll(/npm (?:run )?(start|test|[a-z]+(?::[a-z]+)+)\b/g)]
    expect(named.length).toBeGreaterThan(0)
    expect(named.map(match => match[1] ?? '').filter(name => !(name in scripts))).toEqual([])
  })
})
