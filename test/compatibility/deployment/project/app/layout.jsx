export const metadata = { icons: 'data:,' }

// oxlint-disable-next-line import/no-default-export -- Next.js requires it
export default function Layout({ children }) {
  return (
    <html lang="en">
      <body>{children}</body>
    </html>
  )
}
