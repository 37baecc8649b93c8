"""Certificates with chosen names, validity periods and issuers, in Certbot's layout."""
import dataclasses
import pathlib
import subprocess
import time

DAY = 86400
LOCAL = "DNS:localhost,IP:127.0.0.1"
CONFIG = ("[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\ncopy_extensions=copy\n"
          "policy=any\nx509_extensions=ids\n[any]\ncommonName=optional\norganizationName=optional\n"
          "[ids]\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n")


@dataclasses.dataclass
class Certificate:
    folder: pathlib.Path
    is_root: bool

    @property
    def chain(self) -> pathlib.Path:
        """The certificate and its intermediates, without the root."""
        return self.folder / "fullchain.pem"

    @property
    def key(self) -> pathlib.Path:
        return self.folder / "privkey.pem"

    @property
    def settings(self) -> str:
        return f"tls-cert = {self.chain}\ntls-key = {self.key}\n"


def issue(folder: pathlib.Path, names: str | None = LOCAL, *, subject: str = "/CN=server", issuer: Certificate | None = None,
          days: float = 90, age_days: float = 0, is_authority: bool = False) -> Certificate:
    """`names` is OpenSSL's subjectAltName, and `days` the whole lifetime. Without an issuer, the certificate is self-signed."""
    folder.mkdir(parents=True)
    (folder / "index").touch()
    (folder / "ca.cnf").write_text(CONFIG)
    extensions = [f"subjectAltName={names}"] if names else []
    extensions += ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign"] if is_authority else []
    signer = ["-cert", str(issuer.chain), "-keyfile", str(issuer.key)] if issuer else ["-selfsign", "-keyfile", "privkey.pem"]
    first = time.time() - age_days * DAY
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(at)) for at in (first, first + days * DAY))
    for command in (["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", subject, "-keyout", "privkey.pem",
                     "-out", "csr", *(word for extension in extensions for word in ("-addext", extension))],
                    ["ca", "-batch", "-config", "ca.cnf", "-create_serial", "-notext", "-in", "csr", "-out", "fullchain.pem",
                     "-startdate", start, "-enddate", end, *signer]):
        subprocess.run(["openssl", *command], cwd=folder, check=True, capture_output=True)
    made = Certificate(folder, is_root=issuer is None)
    if issuer and not issuer.is_root:
        made.chain.write_text(made.chain.read_text() + issuer.chain.read_text())
    return made


def authority(folder: pathlib.Path, issuer: Certificate | None = None) -> Certificate:
    """A root, or with an issuer an intermediate."""
    return issue(folder, None, subject=f"/CN={folder.name}", issuer=issuer, days=1000, is_authority=True)
