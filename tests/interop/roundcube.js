// Part of imap_clients.py: roundcube.js PORT USER PASSWORD CHROMIUM. Lists, searches, reads and deletes a message.
const assert = require("assert");

const [port, user, password, executablePath] = process.argv.slice(2);
const timeout = 150000;

(async () => {
    const args = ["--no-sandbox", "--disable-gpu", "--no-proxy-server"];
    const defaultViewport = { width: 1400, height: 800 };
    const browser = await require("puppeteer-core").launch({ executablePath, args, defaultViewport, timeout, pipe: true });
    const page = await browser.newPage();
    page.setDefaultTimeout(timeout);
    const isListed = (expected) => {
        const subjects = [...document.querySelectorAll("#messagelist tbody .subject a")].map((link) => link.innerText);
        return window.rcmail?.message_list && !rcmail.busy && subjects.join() == expected;
    };
    const lists = (expected) => page.waitForFunction(isListed, { polling: 100 }, expected);
    try {
        await page.goto(`http://127.0.0.1:${port}/`);
        await page.type("#rcmloginuser", user);
        await page.type("#rcmloginpwd", password);
        await Promise.all([page.waitForNavigation(), page.click("#rcmloginsubmit")]);
        await lists("number 3,number 2,number 1");
        await page.type("#mailsearchform", "body:ord2\n");
        await lists("number 2");
        await page.goto(await page.$eval("#messagelist tbody .subject a", (link) => link.href));
        assert.match(await page.$eval("body", (body) => body.innerText), /Jürgen.*a\.bin.*Grüße word2x/s);
        await page.waitForFunction(() => rcmail.commands.delete && !rcmail.busy, { polling: 100 });
        await Promise.all([page.waitForNavigation(), page.click("#toolbar-menu a.delete")]);
    } catch (why) {
        console.log(await page.$eval("body", (body) => body.innerText));
        throw why;
    } finally {
        await browser.close();
    }
})();
