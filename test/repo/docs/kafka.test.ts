// The API table in docs/reference/kafka.md matches the table from which the broker builds its ApiVersions response,
// and the page has each difference that the generated comparison with Kafka accepts.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { apis } from '../../../broker/kafka/apis.ts'

import { acceptedDifferences } from '../../compatibility/kafka/generated/accepted-differences.ts'

const page = readFileSync(new URL('../../../docs/reference/kafka.md', import.meta.url), 'utf8')

it('docs/reference/kafka.md lists exactly the supported APIs and versions', () => {
  const table = /^\| area \| APIs and versions \|\n.*\n((?:\|.*\n)+)/m.exec(page)?.[1] ?? ''
  const documented = [...table.matchAll(/ \| (.+) \|$/gm)].flatMap(([, cell = '']) =>
    cell.split(', '),
  )
  const supported = [...apis.values()].map(({ api, versions: [first, last] }) =>
    first === last ? `${api.name} ${first}` : `${api.name} ${first}–${last}`,
  )
  expect(documented.sort()).toEqual(supported.sort())
})

const plain = (text: string): string => text.replaceAll(/\s+/g, ' ').replaceAll('’', "'")
const manuals = acceptedDifferences.map(({ manual }) => plain(manual))

it('"What differs" has each difference that generated sequences may show', () => {
  const section = plain(page.split('\n## What differs\n')[1] ?? '')
  expect(manuals.filter(manual => !section.includes(manual))).toEqual([])
})

it('each protocol detail is a difference that generated sequences may show', () => {
  const details = page.split('\n### Protocol details\n')[1]?.match(/^- .*(\n {2}.*)*/gm) ?? []
  expect(details).not.toEqual([])
  expect(details.filter(item => !manuals.some(manual => plain(item).includes(manual)))).toEqual([])
})
