// npm's oidc-provider on 127.0.0.1, with the client credentials flow. tests/support/provider.py drives it.
//
//   provider.js SETTINGS    JSON: port, audience, lifetime in seconds, clients, secret; for HTTPS cert and key
//
// It prints its issuer. Each input line is JSON too, and gets one line: the number of requests for the keys.
//   keys   a list of {id, file} with private keys as PEM; the first one signs
//   state  "up"; "down": connections for the keys are reset; "slow": they get no response

const { createPrivateKey } = require("node:crypto");
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const { createInterface } = require("node:readline");

const { Provider } = require("oidc-provider");

const settings = JSON.parse(process.argv[2]);
const print = console.log;
console.info = console.log = console.error; // the provider's notices

function providerWith(issuer, keys) {
    const client = { client_secret: settings.secret, grant_types: ["client_credentials"] };
    const resource = { scope: "kafka", audience: settings.audience, accessTokenFormat: "jwt" };
    const jwk = ({ id, file }) => ({ kid: id, ...createPrivateKey(readFileSync(file)).export({ format: "jwk" }) });

    return new Provider(issuer, {
        clients: settings.clients.map((id) => ({ ...client, client_id: id, redirect_uris: [], response_types: [] })),
        jwks: { keys: keys.map(jwk) },
        ttl: { ClientCredentials: settings.lifetime },
        features: {
            clientCredentials: { enabled: true },
            devInteractions: { enabled: false },
            resourceIndicators: {
                defaultResource: () => "urn:kafka",
                getResourceServerInfo: () => ({ ...resource, jwt: { sign: { alg: "RS256", kid: keys[0].id } } }),
            },
        },
    });
}

async function main() {
    let handle;
    let state = "up";
    let keyRequests = 0;

    const serve = (request, response) => {
        const asksForKeys = request.url === "/jwks";
        if (asksForKeys) keyRequests++;

        if (!asksForKeys || state === "up") handle(request, response);
        else if (state === "down") request.socket.destroy();
    };
    const tls = settings.cert && { cert: readFileSync(settings.cert), key: readFileSync(settings.key) };
    const server = tls ? https.createServer(tls, serve) : http.createServer(serve);
    await once(server.listen(settings.port, "127.0.0.1"), "listening");

    const issuer = `${tls ? "https" : "http"}://127.0.0.1:${server.address().port}`;
    print(issuer);

    for await (const line of createInterface({ input: process.stdin })) {
        const command = JSON.parse(line);
        if (command.keys) handle = providerWith(issuer, command.keys).callback();
        state = command.state ?? state;
        print(String(keyRequests));
    }
    process.exit(0);
}

main();
