"""Commands, most of them malformed, whose secret contains "hush"."""

SENDER = "DEFINE CHANNEL(C) CHLTYPE(SDR) CONNAME('h(1)') XMITQ(X)"
SCRIPTS = [
    *(
        f"{SENDER} {x}"
        for x in (
            "PASSWORD('hush')", "password ( hush )", "PASSWORD 'hush'", "PASSWORD hush",
            "PASSWORD=hush", "PASSWORD: hush", "PASSWORD['hush']", "PASSWORD('hush'",
            "PASSWORD('hush", "PASSWORD(a)hush)", "PASSWORD('a')hush')", 'PASSWORD("a)hush")',
            "PASSWORD('a'hush')", "PASSWORD(a(hush))", "PASSWORD((hush))", "PASSWORD() 'hush'",
            "PASSWRD('hush')", "PASWORD('hush')", "PASSWD(hush)", "PASSWORD'hush')",
            "DESCR('a PASSWORD('hush')", "DESCR('a' PASSWORD('hush'))", "MCAUSER(PASSWORD(hush))",
            "DESCR('it's') PASSWORD 'hush'", "SSLCIPH(A PASSWORD('hush'))",
            "PASSWORD(+\n 'hush')", "PASS+\n WORD('hush')", "PASSWORD('a-\nhush')",
            "PASSWORD(\n 'hush')", "PASSWORD\n('hush')", "PASSWORD('a\nhush') USERID(U)",
            "PASSWORD('a\nb\nhush') CLUSTER(K)", "PASSWORD('a;hush')", "PASSWORD(a;hush)",
            "\n  PASSWORD('hush')", "\n  PASSWORD 'hush'", "\n  USERID(U) PASSWORD hush",
            "PASSWORD('hush') +", "SENDDATA('user=a pwd=hush')", "SCYDATA('hush')",
        )
    ),
    "ALTER QMGR KEYRPWD('hush'",
    "ALTER QMGR KEYRPWD('hush') DEADQ",
    "DEFNE AUTHINFO(A) LDAPPWD('hush')",
    "DEFINE AUTHINFO(A) AUTHTYPE(OCSP) OCSPURL('http://me:hush@ocsp')",
    "DEFINE SERVICE(S) STARTCMD('/bin/run') STARTARG('-u me -p hush')",
    "DEFINE SERVICE(S) STARTARG('-u me +\n   -p hush') STOPARG('hush')",
    "DEFINE SERVICE(S) STARTARG('-u me\n   -p hush')",
    "DEFINE SERVICE(S) STARTCMD('/bin/run me hush')",
    "DEFINE PROCESS(P) APPLICID('/bin/run hush') ENVRDATA('hush') USERDATA('hush')",
    "SET CHLAUTH(C) TYPE(USERMAP) CLNTUSER(U) PASSWORD 'hush'",
    "SET CHLAUTH(C) TYPE(USERMAP) CLNTUSER(U) PASSWORD hush",
]  # fmt: skip
