// Copies text to the clipboard.

/** The Clipboard API needs HTTPS or localhost, which a broker on a private network often lacks. */
export async function copyText(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text)
  const write = (event: ClipboardEvent): void => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', write)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', write)
  if (!isCopied) throw new Error('the browser did not allow copying: select the text instead')
}
