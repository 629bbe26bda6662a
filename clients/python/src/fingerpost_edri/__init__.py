"""Connects an EDRI application to a Fingerpost router, in place of EDRI's Connector and Switch.

Read connector.py first. This is the path of an event that leaves the application:

    local.py    reads it from EDRI's Router
    frames.py   makes it an edri.v1 frame; values.py converts its fields, and notes.py adds
                the types that the type hints do not determine
    session.py  sends the frame, and retains it until Fingerpost has answered

handled.py finds out when an incoming event may be confirmed.

The pipe and the queue of EDRI's Router carry pickles between the application's own processes. The
network carries only JSON.
"""

from .connector import Connector

__all__ = ["Connector"]
