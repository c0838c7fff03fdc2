// The pages of the last release's manual, as a reader has them after the changelog's upgrade steps.

import { type Page, readPages } from '../../../support/docs/pages.ts'
import { buildRelease, lastRelease } from '../releases.ts'
import { upgradeSteps } from './accepted-differences.ts'

export const releasePages = (): readonly Page[] => readPages(buildRelease(lastRelease))

/** Only the pages whose blocks differ from this manual's, because test/docs runs the others. */
export function changedPages(): readonly Page[] {
  const codeOf = ({ name, blocks }: Page): string =>
    JSON.stringify([name, ...blocks.map(({ text }) => text)])
  const current = new Set(readPages().map(codeOf))
  return releasePages()
    .map(upgraded)
    .filter(page => !current.has(codeOf(page)))
}

function upgraded({ name, blocks }: Page): Page {
  const steps = upgradeSteps.filter(({ page }) => page === name)
  return {
    name,
    blocks: blocks.map(block => ({
      ...block,
      text: steps.reduce((text, { from, to }) => text.replaceAll(from, () => to), block.text),
    })),
  }
}
