"""Headless Chromium with one tab, driven by its DevTools protocol over a pipe."""

import base64
import json
import os
import shutil
import socket
import subprocess
import tempfile
import time

from tests.support.peers import need_packages

FLAGS = [
    "--headless",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-extensions",
    "--disable-dev-shm-usage",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--hide-scrollbars",
    "--lang=en-US",
    # Fewer processes save CPU time.
    "--disable-site-isolation-trials",
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,BackForwardCache,RenderDocument,"
    "SpareRendererForSitePerProcess",
]
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27, "ArrowLeft": 37, "/": 191}
TIMEOUT_SECONDS = 90


class Browser:
    """errors: script errors and policy violations. logins: the (user, password) for each coming login dialog;
    further dialogs are cancelled."""

    def __enter__(self):
        if "CHROMIUM" not in os.environ:
            need_packages("browser")
        program = shutil.which(os.environ.get("CHROMIUM", "chromium"))
        if not program:
            raise RuntimeError("Chromium is missing: run tools/setup browser, or set CHROMIUM")

        self.errors, self.logins = [], []
        self.last_id, self.session, self.unread = 0, None, b""
        self.profile = tempfile.mkdtemp(prefix="chromium-")
        flags = [*FLAGS, f"--user-data-dir={self.profile}", *(["--no-sandbox"] if os.geteuid() == 0 else [])]

        # Chromium reads descriptor 3 and writes descriptor 4, and ends when they close.
        self.pipe, theirs = socket.socketpair()
        self.pipe.settimeout(TIMEOUT_SECONDS)
        with theirs, open(f"{self.profile}/log", "wb") as log:
            command = [
                "sh",
                "-c",
                'exec "$@" 3<&0 4<&0 </dev/null',
                "sh",
                program,
                *flags,
                "--no-startup-window",
            ]
            self.process = subprocess.Popen(command, stdin=theirs, stdout=log, stderr=log)

        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")
        return self

    def __exit__(self, *_):
        self.pipe.close()
        try:
            self.process.wait(TIMEOUT_SECONDS)
        finally:
            self.process.kill()
            shutil.rmtree(self.profile, ignore_errors=True)

    def _send(self, method, **params):
        self.last_id += 1
        message = {"id": self.last_id, "method": method, "params": params}
        if self.session:
            message["sessionId"] = self.session
        self.pipe.sendall(json.dumps(message).encode() + b"\0")
        return self.last_id

    def _receive(self):
        while b"\0" not in self.unread:
            if not (data := self.pipe.recv(1 << 20)):
                with open(f"{self.profile}/log", errors="replace") as log:
                    raise RuntimeError(f"Chromium has ended: {log.read()[-2000:]}")
            self.unread += data

        message, _, self.unread = self.unread.partition(b"\0")
        return json.loads(message)

    def _on_event(self, method, event):
        if method == "Runtime.exceptionThrown":
            self.errors.append(event)
        elif method == "Log.entryAdded":
            # The page itself reports errors of the API, and a server that has stopped.
            entry = event["entry"]
            is_handled = entry["source"] == "network" and (
                "/api/" in entry["url"] or "net::" in entry["text"]
            )
            if entry["level"] == "error" and not is_handled:
                self.errors.append(entry)
        elif method == "Fetch.requestPaused":
            self._send("Fetch.continueRequest", requestId=event["requestId"])
        elif method == "Fetch.authRequired":
            answer = {"response": "CancelAuth"}
            if self.logins:
                user, password = self.logins.pop(0)
                answer = {"response": "ProvideCredentials", "username": user, "password": password}
            self._send("Fetch.continueWithAuth", requestId=event["requestId"], authChallengeResponse=answer)

    def call(self, method, **params):
        number = self._send(method, **params)
        while (message := self._receive()).get("id") != number:
            self._on_event(message.get("method"), message.get("params"))

        assert "error" not in message, (method, message)
        return message["result"]

    def run(self, script):
        """The value of a JavaScript expression, in which $ and $$ select elements."""
        helpers = "const $ = s => document.querySelector(s), $$ = s => [...document.querySelectorAll(s)]"
        result = self.call(
            "Runtime.evaluate", expression=f"{{{helpers}; {script}}}", returnByValue=True, awaitPromise=True
        )
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def wait(self, script, expected=True):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (found := self.run(script)) != expected:
            assert not self.errors, self.errors
            assert time.monotonic() < deadline, (script, found, expected, self.run("document.body.innerText"))
            time.sleep(0.04)

    def open(self, address, view=""):
        """Shows a view of the console at a server's HTTP address, and waits for its data."""
        url = f"http://{address}/#/{view}"
        if self.run("location.host") != address:
            self.visit(url)
        elif self.run("location.href") != url:
            self.run(f"new Promise(done => {{ onhashchange = () => done(); location = {json.dumps(url)} }})")
        self.wait("!!$('main:not([aria-busy])')")

    def visit(self, url):
        """Loads another document."""
        self._send("Page.navigate", url=url)
        while (message := self._receive()).get("method") != "Page.frameNavigated" or (
            message["params"]["frame"]["url"] != url.partition("#")[0]
        ):
            self._on_event(message.get("method"), message.get("params"))

    def screen(self, width, scheme, height=800, scale=1):
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=scale,
            mobile=False,
        )
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def press(self, key):
        text = {"Enter": "\r", "/": "/"}.get(key, "")
        self.call(
            "Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=KEY_CODES[key], text=text
        )
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=KEY_CODES[key])

    def type(self, text):
        self.call("Input.insertText", text=text)

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
