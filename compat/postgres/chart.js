// Logs in to Superset with a headless Chromium, opens a chart, and prints the number of colored pixels in its canvas.
// The arguments are Superset's URL, the chart's ID, and a file for a screenshot. PASSWORD is that of the user "a".
"use strict";
const puppeteer = require("puppeteer-core");

const [url, chart, path] = process.argv.slice(2);

function coloredPixels() {
  const canvas = document.querySelector(".chart-container canvas");
  if (!canvas?.width) return 0;
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  let count = 0;
  for (let at = 0; at < data.length; at += 4) count += Math.abs(data[at] - data[at + 2]) > 50;
  return count > 10_000 && count;
}

async function main() {
  const browser = await puppeteer.launch({ executablePath: process.env.CHROMIUM, args: ["--no-sandbox"] });
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    await page.setViewport({ width: 1400, height: 800 });
    await page.goto(`${url}/login/`);
    await page.locator("#username").fill("a");
    await page.locator("#password").fill(process.env.PASSWORD);
    await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
    await page.goto(`${url}/explore/?slice_id=${chart}`);
    const pixels = await page.waitForFunction(coloredPixels, { polling: 500 }).finally(() => page.screenshot({ path }));
    console.log(await pixels.jsonValue());
  } finally {
    await browser.close();
  }
}

main();
