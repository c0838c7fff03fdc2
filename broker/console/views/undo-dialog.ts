// The Undo button of an event. Its dialog shows a dry run, and closes once the broker has stored the restore.

import type { ListedEvent, RestoreDescription, RestoreOptions } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { type Child, fill, h } from '../dom.ts'
import { actionButton, type DialogAction } from '../forms.ts'
import { toast } from '../submission.ts'
import { refresh, showError, type ViewContext } from '../view.ts'
import { progressLine, reportLines } from './restores.ts'

export function undoButton(context: ViewContext, event: ListedEvent): Child {
  const { id, restore, restoring } = event
  if (restore === undefined || restoring !== undefined) return undefined
  return actionButton(context, 'Undo', () => undo(context, event), { subject: `event ${id}` })
}

function undo(context: ViewContext, event: ListedEvent): DialogAction {
  const { id, summary, obstacle, changes } = event
  const request = { before: id, ...event.restore }
  const preview = h('div', { class: 'preview', 'aria-live': 'polite' })
  const checking = h('p', { class: 'dim' }, 'Checking what would return…')
  fill(preview, checking)
  const prepare = async (): Promise<void> => {
    try {
      const result = await context.client.admin().restore({
        ...request,
        dryRun: true,
        onProgress: progress => fill(preview, checking, progressLine(progress)),
        signal: context.signal,
      })
      const lines = reportLines(result)
      const title = lines.length === 0 ? 'This would change nothing.' : 'After the undo:'
      fill(preview, h('p', { class: 'dim' }, title), ...lines)
    } catch (error) {
      fill(preview)
      if (changes === undefined || !hasCode(error, ['HISTORY_UNAVAILABLE'])) throw error
      // A wrong setting would keep deleting records.
      showError(preview, error)
      preview.append(h('p', {}, 'The undo still restores the previous settings.'))
    }
  }
  return {
    title: `Undo event ${id}?`,
    submit: 'Undo',
    body: [
      h('p', { class: 'change' }, `The event: ${summary}`),
      obstacle !== undefined && h('p', { class: 'warn' }, `Note: ${obstacle}`),
      preview,
    ],
    prepare,
    run: () => start(context, request),
  }
}

/** Resolves once the restore is running. Its outcome is shown later, on whichever page is open by then. */
async function start({ client }: ViewContext, request: RestoreOptions): Promise<string> {
  const running = Promise.withResolvers<RestoreDescription>()
  const ended = client
    .admin()
    .restore({ ...request, onProgress: (_, restore) => running.resolve(restore) })
  const first = await Promise.race([running.promise, ended])
  if (first.outcome !== 'running') return describeSuccess(first)
  const onFailure = (error: unknown): void => {
    if (hasCode(error, ['CONFLICT']) && error.details['restoreId'] === first.id)
      fill(toast(), h('p', {}, `Cancelled restore ${first.id}.`))
    else showError(toast(), error)
  }
  void ended
    .then(restore => fill(toast(), h('p', { class: 'good' }, describeSuccess(restore))), onFailure)
    .finally(refresh)
  return `Started restore ${first.id}. It continues if you leave this page.`
}

function describeSuccess({ outcome, subject }: RestoreDescription): string {
  return outcome === 'restored' ? `Restored ${subject}.` : 'Nothing was left to restore.'
}
