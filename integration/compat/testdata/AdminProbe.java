import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.AlgorithmParameters;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import javax.crypto.Cipher;
import javax.crypto.EncryptedPrivateKeyInfo;
import javax.crypto.SecretKeyFactory;
import javax.crypto.spec.PBEKeySpec;
import javax.security.auth.login.Configuration;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.utils.Utils;

/** The Java side of TestClientProperties. Runs a tab-separated command per line, and prints "ok" or the exception. */
public class AdminProbe {
  public static void main(String[] args) throws Exception {
    var commands = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = commands.readLine()) != null; ) {
      String[] fields = line.split("\t", -1);
      String result = "ok";
      try {
        switch (fields[0]) {
          case "connect" -> connect(fields[1], fields[2], fields[3]);
          case "store" -> store(Path.of(fields[1]), fields[2], fields[3], fields[4], fields[5].split(","));
          case "encrypt" -> encrypt(Path.of(fields[1]), fields[2], fields[3], fields[4]);
          default -> throw new IllegalArgumentException(fields[0]);
        }
      } catch (Exception e) {
        result = "";
        for (Throwable cause = e; cause != null; cause = cause.getCause()) {
          result += cause + " ";
        }
      }
      System.out.println(result.replace('\n', ' '));
    }
  }

  /** Connects like Kafka's tools with --bootstrap-server, --command-config and KAFKA_OPTS. */
  static void connect(String servers, String file, String kafkaOpts) throws Exception {
    var original = (Properties) System.getProperties().clone();
    try {
      for (String option : kafkaOpts.split(" ")) {
        if (option.startsWith("-D")) {
          String[] property = option.substring(2).split("=", 2);
          System.setProperty(property[0], property[1]);
        }
      }
      Configuration.setConfiguration(null); // Reloads the JAAS file.
      Properties properties = Utils.loadProps(file);
      properties.put("bootstrap.servers", servers);
      try (Admin admin = Admin.create(properties)) {
        admin.listTopics().names().get(1, TimeUnit.MINUTES);
      }
    } finally {
      System.setProperties(original);
    }
  }

  /** Writes a keystore. Each entry names a PEM file with a chain, and is a key entry if there is a DER key for it. */
  static void store(Path file, String type, String password, String keyPassword, String[] entries) throws Exception {
    KeyStore store = KeyStore.getInstance(type);
    store.load(null, null);
    for (String name : entries) {
      try (var pem = Files.newInputStream(file.resolveSibling(name + ".crt"))) {
        var chain = CertificateFactory.getInstance("X.509").generateCertificates(pem).toArray(new Certificate[0]);
        Path key = file.resolveSibling(name + ".der");
        if (Files.exists(key)) {
          var spec = new PKCS8EncodedKeySpec(Files.readAllBytes(key));
          store.setKeyEntry(name, KeyFactory.getInstance("EC").generatePrivate(spec), keyPassword.toCharArray(), chain);
        } else {
          store.setCertificateEntry(name, chain[0]);
        }
      }
    }
    try (var out = Files.newOutputStream(file)) {
      store.store(out, password.toCharArray());
    }
  }

  /** Writes an entry's encrypted key and its chain as PEM. */
  static void encrypt(Path file, String algorithm, String password, String name) throws Exception {
    Cipher cipher = Cipher.getInstance(algorithm);
    var secret = SecretKeyFactory.getInstance(algorithm).generateSecret(new PBEKeySpec(password.toCharArray()));
    cipher.init(Cipher.ENCRYPT_MODE, secret);
    byte[] encrypted = cipher.doFinal(Files.readAllBytes(file.resolveSibling(name + ".der")));
    var parameters = AlgorithmParameters.getInstance(algorithm.contains("AES") ? "PBES2" : algorithm);
    parameters.init(cipher.getParameters().getEncoded());
    byte[] info = new EncryptedPrivateKeyInfo(parameters, encrypted).getEncoded();
    Files.writeString(
        file,
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"
            + Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(info)
            + "\n-----END ENCRYPTED PRIVATE KEY-----\n"
            + Files.readString(file.resolveSibling(name + ".crt")));
  }
}
