// The pages of the manual, and their blocks of code.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootDirectory } from '../../repo/sources.ts'

export interface Block {
  readonly language: string
  readonly text: string
  readonly line: number
  /** Set if the block starts with a comment such as `// worker.mjs`: the reader saves it under that name. */
  readonly file: string | undefined
}

export interface Page {
  /** The path from the root. */
  readonly name: string
  readonly blocks: readonly Block[]
}

/** The pages of the checkout in `root`. */
export function readPages(root: string = rootDirectory): readonly Page[] {
  return [
    'README.md',
    ...readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
      .filter(name => name.endsWith('.md'))
      .map(name => `docs/${name}`),
  ].map(name => ({ name, blocks: blocksOf(readFileSync(join(root, name), 'utf8')) }))
}

function blocksOf(page: string): readonly Block[] {
  return [...page.matchAll(/^( *)```(\w*)\n([^]*?)^\1```$/gm)].map(match => {
    const text = (match[3] ?? '').replaceAll(new RegExp(`^${match[1]}`, 'gm'), '')
    return {
      language: match[2] ?? '',
      text,
      line: page.slice(0, match.index).split('\n').length,
      file: /^(?:\/\/|#) ([\w.]+\.(?:m?js|yml))\n/.exec(text)?.[1],
    }
  })
}
