// Part of imap_clients.py: imapflow.js PORT USER PASSWORD CERTIFICATE. It uses COMPRESS, QRESYNC and BINARY.
const assert = require("assert");
const { once } = require("events");
const { buffer } = require("stream/consumers");
const { ImapFlow } = require("imapflow");

const [port, user, pass, certificate] = process.argv.slice(2);

async function connect() {
    const client = new ImapFlow({
        host: "127.0.0.1", servername: "localhost", port: Number(port), secure: true, auth: { user, pass },
        tls: { ca: require("fs").readFileSync(certificate) }, qresync: true, logger: false, greetingTimeout: 300000,
    });
    await client.connect();
    assert.equal((await client.mailboxOpen("INBOX")).exists, 3);
    return client;
}

(async () => {
    const [client, watcher] = [await connect(), await connect()];
    const folders = await client.list({ statusQuery: { unseen: true } });
    assert.equal(folders.find((folder) => folder.path == "INBOX").status.unseen, 3);
    const large = await client.fetchOne(2, { source: true, envelope: true, bodyStructure: true });
    assert.equal(large.envelope.from[0].name, "Jürgen");
    assert.equal(large.bodyStructure.childNodes[1].dispositionParameters.filename, "a.bin");
    assert(client.socket.bytesRead < large.source.length / 10, "the connection is not compressed");
    const attachment = Buffer.alloc(57 * 4000, "\0\x01\x02");
    assert(attachment.equals(await buffer((await client.download(2, "2")).content)));
    assert(attachment.equals((await client.fetchOne(2, { bodyParts: ["2"] }, { binary: true })).bodyParts.get("2")));
    assert.equal((await client.append("Sent", large.source, ["\\Seen"])).uid, 1);
    assert.deepEqual(await client.search({ from: "jürgen", body: "ord3" }), [3]);

    const [flagged, expunged] = [once(watcher, "flags"), once(watcher, "expunge")];
    const changedSince = client.mailbox.highestModseq;
    watcher.idle();
    await client.messageFlagsAdd("1", ["\\Flagged"]);
    assert((await flagged)[0].flags.has("\\Flagged"));
    assert.deepEqual((await client.fetchAll("1:*", { flags: true }, { changedSince })).map((it) => it.uid), [1]);
    await client.mailboxCreate("Grüße & mehr");
    assert.equal((await client.messageMove("2:3", "Grüße & mehr")).uidMap.get(3), 2);
    assert((await expunged)[0].vanished);
    await Promise.all([client.logout(), watcher.logout()]);
})();
