package lockmgr.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.classfile.Attributes;
import java.lang.classfile.ClassFile;
import java.lang.classfile.Opcode;
import java.lang.classfile.instruction.InvokeInstruction;
import java.net.URI;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** The JDK's own code has the instructions that small examples lack. */
class OriginsTest {
  @ParameterizedTest
  @ValueSource(strings = {"java/math", "java/time", "java/util/concurrent"})
  void everyCallIsReachedAndEveryConstructorInitializesThis(String directory) throws IOException {
    var root = FileSystems.getFileSystem(URI.create("jrt:/")).getPath("modules", "java.base");
    try (var files = Files.walk(root.resolve(directory))) {
      var classes = files.filter(file -> file.toString().endsWith(".class")).toList();
      assertTrue(classes.size() > 10);
      for (var file : classes) {
        check(file);
      }
    }
  }

  private static void check(Path file) throws IOException {
    for (var method : ClassFile.of().parse(file).methods()) {
      method
          .findAttribute(Attributes.code())
          .ifPresent(code -> {
            var calls =
                new Origins(code, true, field -> false)
                    .ofCalls(InvokeInstruction.class::isInstance)
                    .toList();
            long all = code.elementStream().filter(InvokeInstruction.class::isInstance).count();
            assertEquals(all, calls.size(), () -> file + " " + method);
            if (method.methodName().equalsString("<init>")) {
              long onThis =
                  calls.stream()
                      .filter(call ->
                          call.getKey() instanceof InvokeInstruction it
                              && it.opcode() == Opcode.INVOKESPECIAL
                              && it.name().equalsString("<init>")
                              && call.getValue().getFirst() == Origins.THIS)
                      .count();
              assertEquals(1, onThis, () -> file + " " + method);
            }
          });
    }
  }
}
