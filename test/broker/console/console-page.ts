// Drives the console as a user would: by the names of its buttons, fields and tables.

import type { Locator, Page } from 'playwright-core'

export class ConsolePage {
  readonly page: Page
  readonly dialog: Locator

  constructor(page: Page) {
    this.page = page
    this.dialog = page.getByRole('dialog')
  }

  /** Loads the console of the broker at `url` afresh, and signs in if there is a token. */
  async open(url: string, view: string, token?: string): Promise<void> {
    const { page } = this
    if (page.url() !== 'about:blank') await page.evaluate('sessionStorage.clear()')
    await page.goto('about:blank')
    await page.goto(`${url.replace(/^ws/, 'http')}/console/#/${view}`)
    if (token !== undefined) {
      await page.getByLabel('Token').fill(token)
      await page.keyboard.press('Enter')
    }
    await page.locator('header [aria-current]').waitFor()
  }

  /** Changes the view without a reload, and waits until it has loaded. */
  async go(view: string): Promise<void> {
    await this.page.evaluate(`new Promise(resolve => {
      addEventListener('hashchange', () => resolve(), { once: true })
      location.hash = location.hash === ${JSON.stringify(`#/${view}`)} ? location.hash + '/' : ${JSON.stringify(`#/${view}`)}
    })`)
    await this.page
      .locator('main :is(table, canvas, form, .notice, [role=alert]):visible')
      .first()
      .waitFor()
    await this.page.getByText('Loading…').waitFor({ state: 'detached' })
  }

  button(name: string | RegExp): Locator {
    return this.page.getByRole('button', { name, exact: true })
  }

  /** Fills the open dialog's fields, by their names, and submits it. */
  async submit(fields: Readonly<Record<string, string | boolean>>): Promise<void> {
    for (const [name, value] of Object.entries(fields)) {
      const control = this.dialog.locator(`[name="${name}"], [type=checkbox][value="${name}"]`)
      if (typeof value === 'boolean') await control.setChecked(value)
      else if ((await control.locator('option').count()) > 0) await control.selectOption(value)
      else await control.fill(value)
    }
    await this.dialog.locator('button.main').click()
  }

  /** Opens a dialog with its button, submits it, and waits for the `outcome`. */
  async act(
    button: string | RegExp,
    fields: Readonly<Record<string, string | boolean>>,
    outcome: string | RegExp,
  ): Promise<void> {
    await this.button(button).click()
    await this.submit(fields)
    await this.page.getByText(outcome).waitFor()
  }

  /** The text of each row of a table, with `|` between the cells. */
  async rows(table: string): Promise<readonly string[]> {
    const rows = await this.page.locator(`table[aria-label="${table}"] tbody tr`).allInnerTexts()
    return rows.map(row => row.replace(/\s*\t\s*/g, '|').replace(/\s+/g, ' '))
  }
}
