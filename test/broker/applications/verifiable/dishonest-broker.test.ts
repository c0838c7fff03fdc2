// An audit of a broker that edits its responses.

import { expect, it } from 'vitest'
import { auditTree } from '../../../../broker/cli/proof/audit.ts'
import { RemoteTree } from '../../../../broker/cli/proof/remote-tree.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import {
  config,
  expectError,
  type Ledger,
  ledgerWith,
  numbered,
} from '../../../support/broker/applications/verifiable/ledger.ts'

type Edit = (response: Frame, request: Frame) => Frame | Promise<Frame>

/** The ledger's tree, with the responses to one operation edited. */
function editedTree({ connection }: Ledger, edited: string, edit: Edit): Promise<RemoteTree> {
  const call = async (op: string, request: Frame): Promise<Frame> => {
    const response = await connection.call(op, request)
    return op === edited ? edit(response, request) : response
  }
  return RemoteTree.open({ call } as Connection, { topic: 'audit', partition: 0 })
}

it("a checkpoint cannot replace or hide the next partition's in the state file", async () => {
  const ledger = await ledgerWith(1)
  const { note, origin } = await ledger.signed()
  const withNote = (checkpoint: string): Promise<RemoteTree> =>
    editedTree(ledger, 'fetchCheckpoint', response => ({ ...response, checkpoint }))
  const unsigned = `${origin.replace(/0$/, '1')}\n0\n${note.split('\n')[2]}\n`
  for (const checkpoint of [
    note + unsigned,
    note.trimEnd(),
    note.replace('\n\n', `\n${unsigned}\n`),
  ])
    await expectError(withNote(checkpoint), 'PROOF_INVALID', 'valid checkpoint')
  expect((await withNote(`${note}— witness AAAAAAAA\n`)).signed.size).toBe(1)
})

it('a record counts as deleted only if all earlier ones are deleted too', async () => {
  const ledger = await ledgerWith(1)
  const last = await ledger.signed()
  for (const n of [1, 2]) await ledger.write(numbered(n, n + 1))
  await ledger.hash()
  const hidden = await editedTree(ledger, 'fetch', response => ({
    items: (response['items'] as readonly Frame[]).map(item =>
      item['offset'] === 1 ? { offset: 1, gap: 'trimmed', next: 2 } : item,
    ),
  }))
  for (const saved of [undefined, last])
    await expectError(
      auditTree(hidden, saved, false),
      'PROOF_INVALID',
      'offset 1 of audit[0] is missing',
    )

  // Retention may overtake an audit.
  const overtaken = await editedTree(ledger, 'fetch', async (response, { from }) => {
    if (from !== 0) return response
    await ledger.admin.deleteRecords('audit', 0, 2)
    return { items: (response['items'] as readonly Frame[]).slice(0, 1) }
  })
  expect(await auditTree(overtaken, undefined, false)).toEqual({
    compared: 2,
    aborted: 0,
    deleted: 1,
  })
})

it("names the topic of a state file that is another topic's", async () => {
  const ledger = await ledgerWith(1)
  await ledger.admin.createTopic('other', { config })
  await expect(ledger.audit(await ledger.signed(), 'other')).rejects.toMatchObject({
    code: 'PROOF_INVALID',
    hint: expect.stringContaining('the state file belongs to topic audit'),
  })
})
