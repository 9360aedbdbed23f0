// Fifteen everyday tasks. Each begins on the start page or on that of a repository, and takes at most five clicks. Fields do not count.
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { check, look, mouse, open, url } from "./browser.mjs";
import { api } from "./registry.mjs";
import { logIn, test } from "./runner.mjs";
// Its tests leave scanned images, a workload and a signature.
import { publicKeyFile } from "./security.mjs";

export const pages = ["/shop/cart", "/-/retentions/reviews", "/-/replications/site", "/-/gates/signed"];

const MAX_CLICKS = 5;
const DAY = 864e5;
const host = new URL(url).host;
const otherHost = new URL(process.env.OTHER_URL).host;
const directory = `${process.env.DOCKER_CONFIG}-tasks`;
mkdirSync(directory);

const crane = (words, env = process.env) => execFileSync("crane", [...words, "--insecure"], { cwd: directory, env, encoding: "utf8", stdio: "pipe" }).trim();
const digest = (image) => crane(["digest", `${host}/${image}`]);
const tags = (repository) => crane(["ls", `${host}/${repository}`]).split("\n");

/** The message of a command that must fail. */
function failure(command) {
  try {
    command();
  } catch (error) {
    return error.message;
  }
  return "it has succeeded";
}

/** Pushes an image with one file of random bytes, and returns its name with its digest. */
function pushRandom(image, bytes) {
  writeFileSync(`${directory}/content`, randomBytes(bytes));
  execFileSync("tar", ["-cf", "layer.tar", "content"], { cwd: directory });
  return crane(["append", "--new_layer", "layer.tar", "--new_tag", image]);
}

const page = await open();
await logIn(page);
const text = () => page.textContent("main");

/** Reloads the page until background work shows on it. */
async function waitFor(selector) {
  const deadline = Date.now() + 60_000;
  while (!(await page.isVisible(selector))) {
    check(Date.now() < deadline, `${page.url()} does not show ${selector}: ${await text()}`);
    await page.waitForTimeout(300);
    await page.reload();
  }
}

/** Runs a task from a page, or from where the last one has ended. `press` leads to another page, and `tick` does not. Both count. */
function task(name, start, steps) {
  return test(name, async () => {
    let clicks = 0;
    const counted = (click) => (selector) => {
      clicks += 1;
      check(clicks <= MAX_CLICKS, `${selector} would be click ${clicks}`);
      return click(selector);
    };
    if (start) await page.goto(`${url}${start}`);
    await steps({ press: counted(mouse(page).press), tick: counted((selector) => page.check(selector)) });
    await look(page, `task-${name}`);
    console.log(`clicks: ${clicks}`);
  });
}

// An image without a tag. Asking for its tag, as crane does before it replaces one, would count as a pull and keep the image.
const [, superseded] = pushRandom(`${host}/nightly/build:latest`, 3_000_000).split("@");
crane(["delete", `${host}/nightly/build:latest`]);
pushRandom(`${host}/nightly/build:latest`, 1_000_000);
crane(["copy", `${host}/team/app:1.3`, `${host}/shop/cart:v2.11.0-rc.1`]);

await task("find the newest version", "/shop/cart", async ({ press }) => {
  await press("p:has-text('Newest version') a");
  check((await page.textContent("h1")) === "shop/cart:v2.10.1", await page.textContent("h1"));
});

await task("compare two tags", "/shop/cart", async ({ press, tick }) => {
  await tick("input[aria-label='Select: v2.10.1']");
  await tick("input[aria-label='Select: v2.9.1']");
  await press("button >> text=Compare");
  const setting = await page.textContent("tr:has-text('LABEL owner')");
  check(setting.endsWith("v2.9.1v2.10.1"), `the label: ${setting}`);
});

await task("see what takes the space", "/", async ({ press }) => {
  await press("header >> text=Usage");
  await press("a >> text=Largest repositories");
  const largest = await page.textContent(".ranking tbody tr");
  check(largest.includes("nightly/build") && largest.includes("4.0 MB"), largest);
});

await task("delete 50 tags", "/shop/cart", async ({ press }) => {
  await page.fill("main input[type=search]", "pr-*");
  await press(".heading button");
  await press("button[name=all]");
  await look(page, "selection");
  await press("button.danger");
  check(String(tags("shop/cart")) === "v1.12.2,v2.10.1,v2.11.0-rc.1,v2.9.1", `left: ${tags("shop/cart")}`);
});

await task("undo that", null, async ({ press }) => {
  await press(".notice button");
  check(tags("shop/cart").length === 54, `${tags("shop/cart").length} tags are there`);
  check(await page.isVisible(".tag:has-text('pr-50') >> text=restored"), await text());
});

await task("let a CI system push", "/shop/cart", async ({ press }) => {
  await press(".tabs >> text=Access");
  await page.fill("form[action='/-/access/robot'] input[name=name]", "pipeline");
  await press("form[action='/-/access/robot'] button");
  const asRobot = { ...process.env, DOCKER_CONFIG: `${directory}/pipeline` };
  crane(["auth", "login", host, "-u", "pipeline", "-p", await page.textContent("main .command code")], asRobot);
  crane(["tag", `${host}/shop/cart:v2.10.1`, "built"], asRobot);
  const elsewhere = failure(() => crane(["tag", `${host}/team/app:1.3`, "built"], asRobot));
  check(/DENIED|UNAUTHORIZED|UNKNOWN/.test(elsewhere), elsewhere);
});

await task("set up retention that deletes", "/shop/cart", async ({ press }) => {
  await press(".tabs >> text=Settings");
  await press("main a[href^='/-/retentions?']");
  await press(".choices >> text=Clean up pull requests");
  await page.fill("main input[name=name]", "reviews");
  await press("form.editor button.main");
  await press("button >> text=Start deleting");
  const { mode, repositories } = (await api("GET", "retentions/reviews")).definition;
  check(mode === "Remove" && String(repositories) === "shop/cart", `${mode} in ${repositories}`);
  // The tags of pull requests, and four untagged images.
  check(await page.isVisible("summary:has-text('To be deleted: 54')"), await text());
});

const receiver = createServer((_, response) => response.writeHead(410).end("no_such_channel"));
await once(receiver.listen(0, "127.0.0.1"), "listening");
await api("PUT", "webhooks/deployer", { url: `http://127.0.0.1:${receiver.address().port}`, repositories: ["shop/**"] });
crane(["tag", `${host}/shop/cart:v2.10.1`, "announced"]);

await task("see why a webhook fails", "/", async ({ press }) => {
  await press("header >> text=Administration");
  await waitFor("main a[href='/-/webhooks/deployer']");
  await press("main a[href='/-/webhooks/deployer']");
  check(await page.isVisible("td code >> text=no_such_channel"), await text());
});

for (const image of ["library/base:1", "site/app:1", "site/app:2"]) pushRandom(`${otherHost}/${image}`, 100);
const isCopy = (copy, original) => digest(copy) === crane(["digest", `${otherHost}/${original}`]);

await task("add a mirror", "/", async ({ press }) => {
  await press("header >> text=Administration");
  await press(".sections >> text=Mirrors");
  await press(".choices >> text=Another registry");
  await page.fill("main input[name=name]", "cache");
  await page.fill("[name='spec.from.0.url']", process.env.OTHER_URL);
  await press("form.editor button.main");
  check(isCopy("cache/library/base:1", "library/base:1"), "the mirror has served another image");
});

// More often than `crane tag` has read shop/cart.
crane(["pull", ...Array(100).fill(`${host}/team/service/backend:1.0`), "/dev/null"]);

await task("find the most pulled repository and its tag", "/", async ({ press }) => {
  await press("header >> text=Usage");
  await waitFor(".ranking tbody tr:first-child >> text=team/service/backend");
  await press(".ranking tbody a");
  check((await page.textContent(".ranking tbody a")) === "1.0", "another tag comes first");
  check((await page.locator(".plot rect:not([height='0'])").count()) >= 2, "a plot has no bar");
  await press("header >> text=Help");
  check(await page.isVisible("h1 >> text=Pulls and space"), "another guide has opened");
});

await task("replicate, and see that the copy is complete", "/", async ({ press }) => {
  await press("header >> text=Administration");
  await press(".sections >> text=Replications");
  await press(".choices >> text=Second site");
  await page.fill("main input[name=name]", "site");
  await page.fill("[name='spec.from.url']", process.env.OTHER_URL);
  await page.fill("[name='spec.repositories']", "site/**");
  // Definitions need TLS and a whole registry.
  await page.selectOption("[name='spec.definitions']", { index: 0 });
  await press("form.editor button.main");
  await waitFor("text=the last comparison found nothing missing");
  check(isCopy("site/app:1", "site/app:1") && isCopy("site/app:2", "site/app:2"), "the copy has other images");
});

await task("find the running images with a CVE", "/", async ({ press }) => {
  await page.fill("#search", "CVE-2099-0001");
  await press("form[role=search] button");
  await press("tr:has-text('main: shop/Deployment/cart') a >> text=build/cart");
  check((await page.textContent("h1")) === "build/cart:1", await page.textContent("h1"));
  check(await page.isVisible(".findings >> text=CVE-2099-0001"), await text());
});

await task("admit only signed images to prod", "/", async ({ press }) => {
  await press("header >> text=Administration");
  await press(".sections >> text=Gates");
  await press(".choices >> text=Signed with a key");
  await page.fill("main input[name=name]", "signed");
  await page.fill("[name='spec.signedBy.0.key']", readFileSync(publicKeyFile, "utf8"));
  await press("form.editor button.main");
  const unsigned = failure(() => crane(["copy", `${host}/build/cart:1`, `${host}/prod/cart:1`]));
  check(unsigned.includes("refused by gate signed"), unsigned);
  await api("POST", "moves", { moves: [{ to: "build/cart:2", tag: "prod/cart:2" }] });
  check(digest("prod/cart:2") === digest("build/cart:2"), "the signed image was not promoted");
});

await task("accept a finding for 30 days", "/build/cart", async ({ press }) => {
  await press("tbody a.marks:has-text('1 critical')");
  await press("tr:has-text('CVE-2099-0001') >> text=Add an exception");
  await page.fill("[name='spec.reason']", "The service does not use TLS");
  await press("form.editor button.main");
  const { expires, repositories } = (await api("GET", "exceptions/cve-2099-0001")).spec;
  check(Math.abs(new Date(expires) - Date.now() - 30 * DAY) <= DAY, `it expires at ${expires}`);
  check(repositories.includes("build/cart") && repositories.includes("guarded/**"), `it is for ${repositories}`);
});

await task("free the most space", "/", async ({ press }) => {
  await press("header >> text=Free space");
  await press("button >> text=Measure again");
  await waitFor("#suggestions tbody tr:first-child:has-text('nightly/build') >> text=3.0 MB");
  await press("#suggestions tbody tr:first-child button");
  check(await page.isVisible(".figures >> text=3.0 MB"), await text());
  await press("button.danger");
  const gone = failure(() => crane(["manifest", `${host}/nightly/build@${superseded}`]));
  check(gone.includes("MANIFEST_UNKNOWN") && String(tags("nightly/build")) === "latest", gone);
});

await page.context().close();
