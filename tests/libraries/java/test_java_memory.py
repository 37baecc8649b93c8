"""The steps that end a worker after an OutOfMemoryError must work while the heap is still full."""
import subprocess

from lib import sdk
from lib.libraries import CLIENTS, JACKSON, JAVA

PROGRAM = """package nixie;

public class FullHeap {
    static Object[] chain;

    static void fill(int bytes) {
        try {
            while (true) {
                chain = new Object[] {chain, new byte[bytes]};
            }
        } catch (OutOfMemoryError e) {
            // The heap has no room for this size.
        }
    }

    public static void main(String[] args) {
        Session.daemons("initializes the class");
        for (int round = 0; round < 20; round++) { // a collection can free a little
            fill(round == 0 ? 65536 : 0);
        }
        Session.pause(1);
        chain = null;
    }
}
"""


def test_the_first_pause_allocates_nothing(tmp_path):
    (tmp_path / "FullHeap.java").write_text(PROGRAM)
    sources = [tmp_path / "FullHeap.java", *CLIENTS.glob("java/src/main/java/nixie/*.java")]
    subprocess.run([sdk.need("javac"), "-J-XX:TieredStopAtLevel=1", "-cp", JACKSON, "-d", tmp_path, *sources], check=True)
    subprocess.run([*JAVA, "-Xmx16m", "-cp", f"{tmp_path}:{JACKSON}", "nixie.FullHeap"], check=True, timeout=120)
