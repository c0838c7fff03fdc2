// The part of a dialog that shows what a destructive change would remove, and whether it can be undone.
//
// Guarantees: it never shows the preview of an earlier input. A preview that fails does not prevent the change.

import { hasCode } from '../../wire/errors.ts'
import { loadWindows, type Preview, undoNotice } from '../../wire/text/previews/preview.ts'
import { type Child, fill, h } from './dom.ts'
import type { ViewContext } from './view.ts'

type Load = () => Preview | readonly Preview[] | Promise<Preview | readonly Preview[]>

/** How long an input must stay unchanged before its preview is loaded. */
const debounceMs = 200

/** Calls `load` now, and again whenever `control` changes. */
export function previewBox(context: ViewContext, load: Load, control?: HTMLElement): HTMLElement {
  const element = h('div', { class: 'preview', 'aria-live': 'polite' })
  let version = 0
  const update = (delayMs: number): void => {
    const own = ++version
    fill(element, h('p', { class: 'dim' }, 'Checking what this affects…'))
    const show = async (): Promise<void> => {
      if (own !== version) return
      const content = await render(context, load).catch(describeFailure)
      if (own === version) fill(element, ...content)
    }
    setTimeout(() => void show(), delayMs)
  }
  control?.addEventListener('input', () => update(debounceMs))
  update(0)
  return element
}

/** For a dialog that itself says what it deletes: only whether a restore can undo that. */
export const undoBox = (context: ViewContext): HTMLElement =>
  previewBox(context, () => ({ fields: {}, effects: [], recovery: 'time' }))

async function render({ connection, stats }: ViewContext, load: Load): Promise<readonly Child[]> {
  const previews = [await load()].flat()
  const lines = previews.flatMap(({ effects }) => effects.map(effect => h('p', {}, effect)))
  const major = previews.filter(({ isMinor }) => isMinor !== true)
  if (major.length === 0) return lines
  // The broker logs and counts each denial.
  const history = stats.may('describe') ? await loadWindows(connection) : undefined
  const { undoable, text } = undoNotice(major, history)
  return [...lines, h('p', { class: undoable === 'yes' ? 'good' : 'warn' }, ...withCode(text))]
}

function describeFailure(error: unknown): readonly Child[] {
  if (hasCode(error, ['TOPIC_PROTECTED']))
    return [h('p', { class: 'warn' }, 'This topic is protected. Remove its protection first.')]
  return [h('p', { class: 'warn' }, `No preview: ${(error as Error).message}`)]
}

/** Renders the parts between backticks as code. */
const withCode = (text: string): readonly Child[] =>
  text.split('`').map((part, i) => (i % 2 === 0 ? part : h('code', {}, part)))
