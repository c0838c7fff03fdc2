// Builds the site of the manual under a base path, checks its files, and drives it in Chromium. It needs
// `test/site/setup.sh $LOGLOOM_TEST_TOOLS/site`.
//
// Areas: docs, site

import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { anchorOf } from '../repo/links.ts'
import { markdownFiles, rootDirectory } from '../repo/sources.ts'
import { type Browser, hasChromium, openBrowser } from '../support/browser/chromium.ts'
import { suiteDirectory, temporaryDirectory } from '../support/test-directory.ts'
import {
  copyRepository,
  hasSitePackages,
  runInSite,
  type StaticServer,
  serveFiles,
} from './site.ts'

const base = '/logloom/manual/'
const parts = ['Start', 'Develop', 'Operate', 'Reference', 'Internals']

/** Text that VitePress would take for Vue, HTML, attributes or an emoji. */
const plainText = 'Use <name> and {{ 1 + 1 }} with striped:100:file {width=3}'
/** A page that the index does not list, with what the real pages may lack today. */
const samplePage = 'docs/internals/design/sample.md'
const sample = `# A sample

<!-- A comment
on two lines. -->

${plainText}

<script>alert(1)</script>

Code: \`{{ .Values }}\`. See [the parser](../../../wire/text/units.ts), [the records](../adr/) and
[a section][section].

[section]: #12-the-retentionms-setting--its_default

${'A paragraph.\n\n'.repeat(40)}
## 1.2 The \`retention.ms\` setting & its_default

${'A paragraph.\n\n'.repeat(40)}`

const pages = [
  ...markdownFiles().filter(page => /^(?:[A-Z]+\.md|docs\/|examples\/|grafana\/)/.test(page)),
  samplePage,
]
const fileOf = (page: string): string =>
  page.replace(/README\.md$/, 'index.md').replace(/\.md$/, '.html')

describe.skipIf(!hasSitePackages || !hasChromium)('the site', () => {
  const directory = suiteDirectory()
  const dist = join(directory, 'site/dist')
  const htmlOf = (page: string): string => readFileSync(join(dist, fileOf(page)), 'utf8')
  const requests: string[] = []
  let server: StaticServer
  let browser: Browser
  let page: Page

  beforeAll(async () => {
    copyRepository(directory)
    writeFileSync(join(directory, samplePage), sample)
    const built = await runInSite(directory, 'npm', 'run', 'build', '--', '--base', base)
    expect(built.isOk, built.output).toBe(true)
    server = await serveFiles(dist, base)
    browser = await openBrowser()
    page = browser.page
    page.on('request', request => requests.push(request.url()))
  })

  afterAll(async () => {
    await browser?.close()
    await server?.close()
  })

  afterEach(() => {
    expect(browser.errors.splice(0)).toEqual([])
    const isOwn = (url: string): boolean => url.startsWith(server.url) || url.startsWith('data:')
    expect(requests.splice(0).filter(url => !isOwn(url))).toEqual([])
  })

  /** Loads a page, and waits until Vue has taken it over. */
  async function open(path: string, width = 1400): Promise<void> {
    await page.setViewportSize({ width, height: 800 })
    await page.goto('about:blank')
    await page.goto(server.url + path)
    await page.waitForFunction("document.querySelector('#app').__vue_app__ !== undefined")
  }

  /** Waits until the heading that the address names is in the upper half of the window. */
  async function expectScrolledToAnchor(): Promise<void> {
    const heading = page.locator(`.VPDoc [id="${new URL(page.url()).hash.slice(1)}"]`)
    const isInView = async (): Promise<boolean> => {
      const top = (await heading.boundingBox())?.y ?? -1
      return top >= 0 && top < 400
    }
    await expect.poll(isInView).toBe(true)
  }

  /** @returns the paths of the results, the best first */
  async function search(query: string): Promise<readonly string[]> {
    await open('')
    // The search box would start with the results of the last query.
    await page.evaluate('sessionStorage.clear()')
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill(query)
    await page.locator('a.result .excerpt').first().waitFor()
    const links = await page.locator('a.result').all()
    const paths = await Promise.all(links.map(link => link.getAttribute('href')))
    return paths.map(path => path?.slice(base.length) ?? '')
  }

  it('type-checks', async () => {
    const tsc = join(rootDirectory, 'node_modules/.bin/tsc')
    const types = join(rootDirectory, 'node_modules/@types')
    expect(await runInSite(directory, tsc, '--typeRoots', types)).toEqual({
      isOk: true,
      output: '',
    })
  })

  it('has the pages of the manual, and no others', () => {
    expect(globSync('**/*.html', { cwd: dist }).sort()).toEqual(
      ['404.html', ...pages.map(fileOf)].sort(),
    )
  })

  it("gives each heading GitHub's anchor", () => {
    for (const each of pages) {
      const text = readFileSync(join(directory, each), 'utf8').replace(/^ *```.*?^ *```/gms, '')
      const missing = [...text.matchAll(/^#+ (.*)$/gm)]
        .map(([, heading = '']) => anchorOf(heading))
        .filter(anchor => !htmlOf(each).includes(` id="${anchor}" tabindex=`))
      expect(missing, each).toEqual([])
    }
  })

  it('refers only to files that it has, and loads nothing from other hosts', () => {
    const files = new Set(globSync('**', { cwd: dist }).map(file => base + file))
    const wrong = pages.flatMap(each =>
      [...htmlOf(each).matchAll(/<(\w+)[^<>]* (?:href|src)="([^"#]+)/g)]
        .filter(([, tag, url = '']) => !(tag === 'a' ? /^https?:/ : /^data:/).test(url))
        .filter(([, , url = '']) => !files.has(url.replace(/\/$/, '/index.html')))
        .map(([, , url]) => `${each}: ${url}`),
    )
    expect(wrong).toEqual([])
  })

  it('has the parts of the index in its navigation, and each page once in its sidebar', async () => {
    await open('')
    expect(await page.locator('.VPNavBarMenuLink').allInnerTexts()).toEqual(parts)
    expect(await page.locator('.VPSidebar h2').allInnerTexts()).toEqual(parts)
    const links = await page.evaluate<string[]>(
      "[...document.querySelectorAll('.VPSidebar nav a')].map(link => link.pathname)",
    )
    expect(links.map(link => link.replace(/\/$/, '/index.html')).sort()).toEqual(
      pages
        .filter(each => each !== 'README.md' && each !== 'docs/README.md')
        .map(each => base + fileOf(each))
        .sort(),
    )
  })

  it('leads from the home page through the index to a page, and on through the sidebar', async () => {
    await open('')
    await page.locator('.VPNavBarMenuLink', { hasText: 'Reference' }).click()
    await page.waitForURL(`${server.url}docs/#reference`)
    await expectScrolledToAnchor()
    await page.locator('.VPDoc li a[href$="/reference/cli.html"]').click()
    await page.locator('h2#exit-codes').waitFor()
    expect(await page.locator('.VPNavBarMenuLink.active').allInnerTexts()).toEqual(['Reference'])
    await page.locator('.VPSidebar a[href$="/reference/errors.html"]').click()
    await expect.poll(() => page.title()).toMatch(/^Error.* \| Logloom$/)
  })

  it('scrolls to an anchor, from a link and from the address', async () => {
    await open(fileOf(samplePage))
    await page.getByRole('link', { name: 'a section' }).click()
    await page.waitForURL(/#12-the-retentionms-setting--its_default$/)
    await expectScrolledToAnchor()
    await open('docs/reference/cli.html#profiles')
    await expectScrolledToAnchor()
  })

  it('shows HTML, Vue syntax and links to source files as text', async () => {
    await open(fileOf(samplePage))
    const paragraphs = await page.locator('.vp-doc p').allInnerTexts()
    expect(paragraphs.slice(0, 3)).toEqual([
      plainText,
      '<script>alert(1)</script>',
      'Code: {{ .Values }}. See the parser, the records and a section.',
    ])
    expect(await page.locator('.vp-doc p a').allInnerTexts()).toEqual(['the records', 'a section'])
    await page.getByRole('link', { name: 'the records' }).click()
    await page.waitForURL(/\/docs\/internals\/adr\/0001-/)
  })

  it('ends a search on the section with the answer', async () => {
    await search('offset jump')
    await page.keyboard.press('Enter')
    await page.waitForURL(/\/docs\/operate\/recover\.html#[\w-]*jump/)
    await expectScrolledToAnchor()
  })

  it.each([
    ['redrive', /^docs\/(?:develop\/failures|operate\/repairs)\.html/],
    ['undelete', /^docs\/operate\/undo\.html/],
    ['how do I undelete a topic', /^docs\/operate\/undo\.html/],
    ['lag', /^docs\/(?:develop\/groups|operate\/(?:repairs|monitor))\.html/],
    ['STORAGE_FULL', /^docs\/(?:operate\/(?:disks|recover)|reference\/(?:errors|health))\.html/],
    ['max.poll.interval.ms', /^docs\/(?:develop\/(?:groups|kafka)|reference\/kafka)\.html/],
  ])('finds "%s" in the manual first', async (query, answer) => {
    const results = await search(query)
    expect(results[0]).toMatch(/^docs\/(?:start|develop|operate|reference)\//)
    expect(results.slice(0, 3)).toContainEqual(expect.stringMatching(answer))
  })

  it('fits a phone, and has a menu there', async () => {
    for (const path of ['', 'docs/reference/errors.html', 'docs/reference/cli.html']) {
      await open(path, 375)
      expect(await page.evaluate('document.documentElement.scrollWidth'), path).toBe(375)
    }
    await page.getByRole('button', { name: 'Menu' }).click()
    await page.locator('.VPSidebar a[href$="/start/first-app.html"]').click()
    await page.waitForURL(/first-app\.html$/)
  })
})

it.skipIf(!hasSitePackages)(
  'fails to build with a dead link or an image from another host',
  async () => {
    const directory = temporaryDirectory()
    copyRepository(directory)
    // Without the real pages, the build takes seconds.
    for (const each of pages) rmSync(join(directory, each), { force: true })
    const files = {
      'docs/README.md': '## Start\n\n- [A](a.md): a page.\n',
      'docs/a.md': `# A

[Good](#a), [good](README.md#start), [good](../wire/errors.ts), [page](b.md), [heading](README.md#end),
[own heading](#b), [source](../wire/gone.ts), ![image](http://127.0.0.1/a.png)
`,
    }
    for (const [path, text] of Object.entries(files)) writeFileSync(join(directory, path), text)
    const { isOk, output } = await runInSite(directory, 'npm', 'run', 'build')
    expect(isOk).toBe(false)
    expect([...new Set(output.match(/(?<=^docs\/a\.md: ).*/gm))], output).toEqual([
      'dead link #b',
      'dead link ../wire/gone.ts',
      'dead link README.md#end',
      'dead link b.md',
      'image from another host http://127.0.0.1/a.png',
    ])
  },
)
