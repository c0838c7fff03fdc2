// Relative links between pages resolve, and the index of docs/ is complete.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { errorTable } from '../../wire/errors.ts'
import { rootDirectory } from './sources.ts'

const docs = readdirSync(join(rootDirectory, 'docs'), { recursive: true, encoding: 'utf8' })
const pages = [
  'README.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'UPGRADING.md',
  'examples/chat/README.md',
  'examples/docker/README.md',
  'examples/inventory/README.md',
  'examples/kubernetes/README.md',
  'examples/replicated-object/README.md',
  ...docs.filter(name => name.endsWith('.md')).map(name => `docs/${name}`),
]

/** Relative links of a page, without their fragments. */
function linksOf(page: string): readonly string[] {
  return targetsOf(page)
    .filter(target => !target.startsWith('#'))
    .map(target => target.split('#')[0] ?? '')
}

function targetsOf(page: string): readonly string[] {
  const text = readFileSync(join(rootDirectory, page), 'utf8')
  const targets = [...text.matchAll(/\]\(([^)\s]+)\)/g)].map(match => match[1] ?? '')
  return targets.filter(target => !/^https?:/.test(target))
}

/** The anchors that GitHub generates for a page's headings. */
function anchorsOf(page: string): readonly string[] {
  const text = readFileSync(join(rootDirectory, page), 'utf8').replace(/^ *```.*?^ *```/gms, '')
  return [...text.matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  )
}

describe('pages', () => {
  it('link only to files that exist', () => {
    const dead = pages.flatMap(page => {
      const targets = linksOf(page).map(target => resolve(rootDirectory, dirname(page), target))
      return targets.filter(target => !existsSync(target)).map(target => `${page}: ${target}`)
    })
    expect(dead).toEqual([])
  })

  it('link only to headings that exist', () => {
    const dead = pages.flatMap(page =>
      targetsOf(page).filter(target => {
        const [path = '', anchor] = target.split('#')
        if (anchor === undefined || !/(^|\.md)$/.test(path)) return false
        return !anchorsOf(path === '' ? page : join(dirname(page), path)).includes(anchor)
      }),
    )
    expect(dead).toEqual([])
  })

  it('of docs/ are all in its index', () => {
    const indexed = linksOf('docs/README.md')
    const own = docs.filter(name => /^[^/]+\.md$/.test(name) && name !== 'README.md')
    expect(own.filter(name => !indexed.includes(name))).toEqual([])
  })
})

/** Pages on which every UPPER_CASE word is an error code or a known environment variable. */
const handbook = ['operations', 'cluster', 'security', 'cli', 'protocol'].map(
  name => `docs/${name}.md`,
)

describe('error codes', () => {
  it('in the pages exist', () => {
    const known = new Set([
      ...Object.keys(errorTable),
      'LOGLOOM_URL',
      'LOGLOOM_PORT',
      'LOGLOOM_NUM_PARTITIONS',
      'LOGLOOM_TOKEN',
      'LOGLOOM_TOKEN_FILE',
      'LOGLOOM_CA_FILE',
      'LOGLOOM_PROFILE',
      'XDG_CONFIG_HOME',
      'NODE_EXTRA_CA_CERTS',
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
