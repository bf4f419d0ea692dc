"""Runs aiosmtpd with the settings that its own command lacks. The argument is a JSON object."""

import asyncio
import json
import logging
import ssl
import sys

from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import SMTP, AuthResult

settings = json.loads(sys.argv[1])
logging.disable(logging.ERROR)  # tests provoke failed handshakes and logins


def authenticate(server, session, envelope, mechanism, login):
    correct = (login.login.decode(), login.password.decode()) == (settings["User"], settings["Password"])
    return AuthResult(success=correct, handled=False)


async def serve():
    options = {}
    if settings["User"]:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(settings["KeyPair"])
        options = {
            "tls_context": context,
            "require_starttls": True,
            "auth_required": True,
            "authenticator": authenticate,
            "auth_exclude_mechanism": {"PLAIN", "LOGIN"} - {settings["Mechanism"]},
        }

    handler = Mailbox(settings["Dir"])
    host, port = settings["Address"].rsplit(":", 1)
    loop = asyncio.get_running_loop()
    server = await loop.create_server(lambda: SMTP(handler, hostname="mail.test", **options), host, port)
    await server.serve_forever()


asyncio.run(serve())
