// The main classes of the SDK are taught by example: each of their methods is called by a sample that CI executes
// (test/docs/samples.long.test.ts), on the page that explains the class.

import { expect, it } from 'vitest'
import { Consumer } from '../../../client/consumer/consumer.ts'
import { Jobs } from '../../../client/jobs/jobs.ts'
import { Producer } from '../../../client/producer/producer.ts'
import { Queue } from '../../../client/queue/queue.ts'
import { Reader } from '../../../client/reader/reader.ts'
import { Stream } from '../../../client/stream/stream.ts'
import { Table } from '../../../client/table/table.ts'
import { readPages } from '../../support/docs/pages.ts'
import { samplesOf } from '../../support/docs/samples.ts'

/** Members that are public only for other modules of the SDK, or for the CLI. */
const internal =
  /^(constructor|transact|whenClosed|acknowledgeWith|look|closeEarly|complete|sendAtomic|isClosing|sendEncoded)$/

const pages = readPages()

it.each([
  { type: Producer, page: 'produce' },
  { type: Reader, page: 'read' },
  { type: Consumer, page: 'groups' },
  { type: Queue, page: 'queues' },
  { type: Jobs, page: 'jobs' },
  { type: Stream, page: 'streams' },
  { type: Table, page: 'tables' },
])('each method of $type.name is called by a sample in $page', ({ type, page }) => {
  const code = pages
    .filter(({ name }) => name === `docs/develop/${page}.md`)
    .flatMap(samplesOf)
    .filter(({ language, file }) => /^[jt]s$/.test(language) && file === undefined)
    .map(({ text }) => text.replaceAll(/ \/\/ .*/g, ''))
    .join('\n')
  const methods = Object.entries(Object.getOwnPropertyDescriptors(type.prototype))
    .filter(([name, { value }]) => typeof value === 'function' && !internal.test(name))
    .map(([name]) => name)
  expect(methods).not.toEqual([])
  expect(methods.filter(name => !code.includes(`.${name}(`))).toEqual([])
})
