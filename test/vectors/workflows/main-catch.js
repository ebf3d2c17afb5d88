// Retry a flaky deployment with exponential backoff.
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

async function retry(fn, { attempts = 3, delay = 1000 } = {}) {
  let lastError
  for (let i = 0; i < attempts; i++) {
    try {
      return await fn(i)
    } catch (err) {
      lastError = err
      console.log(`attempt ${i + 1} failed: ${err.message}`)
      await sleep(delay * 2 ** i)
    }
  }
  throw lastError
}

async function main() {
  const started = Date.now()
  const agent = await spawn('coder')
  const status = await retry(async (attempt) => {
    if (attempt < 2) throw new Error('not ready')
    return (await turn(agent, { name: 'Deploy to production' })).status
  })
  cotal.output({ status, waited: Date.now() - started })
}

main().catch((error) => {
  console.error(error)
  throw error
})
