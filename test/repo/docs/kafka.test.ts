// The API table in docs/reference/kafka.md matches the table from which the broker builds its ApiVersions response.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { apis } from '../../../broker/kafka/apis.ts'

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
