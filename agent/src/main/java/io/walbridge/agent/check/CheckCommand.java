// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.check;

import io.walbridge.agent.check.Verdict.Status;

import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;

/** The main class of the agent's jar. */
public final class CheckCommand {
    private static final int EXIT_SUCCESS = 0;
    private static final int EXIT_MISMATCH = 1;
    private static final int EXIT_NOT_CHECKED = 2;
    private static final int EXIT_UNTESTED = 3;

    private static final String HELP = """
            Print which features of Walbridge would run on a Kafka installation, and why the others
            would not. Run it before you upgrade Kafka, with the broker's JDK. It only reads Kafka's
            jars: it starts no broker and reads no configuration.

            Usage:
              java -jar walbridge-agent.jar check [--output text|json] KAFKA_HOME

            KAFKA_HOME is an Apache Kafka installation (with libs/), a Confluent installation (with
            share/java/kafka/), a source tree after ./gradlew jar, or a directory of Kafka's jars.

            Example:
              java -jar walbridge-agent.jar check /opt/kafka_2.13-4.4.0

            Exit codes:
              0  every feature would run
              1  a hook does not match, so at least one feature cannot run
              2  nothing was checked, because an argument or the directory is wrong
              3  all hooks match, but the version is untested, so some features would stay off

            To load the agent into a broker, add -javaagent:walbridge-agent.jar to KAFKA_OPTS.
            """;

    private enum Format { TEXT, JSON }

    private record Options(Path kafkaHome, Format format) {}

    private CheckCommand() {}

    public static void main(String[] arguments) {
        System.exit(run(List.of(arguments), System.out, System.err));
    }

    /** Runs the command and returns its exit code. */
    private static int run(List<String> arguments, PrintStream out, PrintStream err) {
        if (arguments.isEmpty()) {
            err.print(HELP);
            return EXIT_NOT_CHECKED;
        }
        if (arguments.contains("--help") || arguments.contains("-h") || arguments.get(0).equals("help")) {
            out.print(HELP);
            return EXIT_SUCCESS;
        }
        try {
            Options options = parse(arguments);
            Report report = inspect(options.kafkaHome);
            out.print(options.format == Format.JSON ? report.toJson() : report.toText());
            return exitCode(report);
        } catch (UsageException | InvalidPathException e) {
            err.println("Error: " + e.getMessage());
        } catch (IOException e) {
            err.println("Error: cannot read the installation: " + e);
        } catch (ReflectiveOperationException | LinkageError e) {
            err.println("Error: cannot load the agent with these jars; the installation may be incomplete: " + e);
        }
        return EXIT_NOT_CHECKED;
    }

    private static Options parse(List<String> arguments) throws UsageException {
        Deque<String> remaining = new ArrayDeque<>(arguments);
        String command = remaining.remove();
        if (!command.equals("check")) {
            throw new UsageException("unknown command \"" + command + "\"; the only command is check. See --help");
        }
        Format format = Format.TEXT;
        List<String> directories = new ArrayList<>();
        while (!remaining.isEmpty()) {
            String argument = remaining.remove();
            if (argument.equals("--output")) {
                format = parseFormat(remaining.isEmpty() ? "" : remaining.remove());
            } else if (argument.startsWith("--output=")) {
                format = parseFormat(argument.substring("--output=".length()));
            } else if (argument.startsWith("-")) {
                throw new UsageException("unknown flag " + argument + "; the flags are --output and --help");
            } else {
                directories.add(argument);
            }
        }
        if (directories.size() != 1) {
            throw new UsageException("expected one directory, KAFKA_HOME, but got " + directories.size() + ". See --help");
        }
        return new Options(Path.of(directories.get(0)), format);
    }

    private static Format parseFormat(String value) throws UsageException {
        return switch (value) {
            case "text" -> Format.TEXT;
            case "json" -> Format.JSON;
            default -> throw new UsageException("invalid value \"" + value + "\" for --output; the valid values are text and json");
        };
    }

    private static Report inspect(Path kafkaHome) throws IOException, ReflectiveOperationException, UsageException {
        try (WeavingClassLoader loader = new WeavingClassLoader(KafkaInstallation.findJars(kafkaHome))) {
            return loader.inspect();
        }
    }

    private static int exitCode(Report report) {
        if (report.has(Status.MISMATCH)) {
            return EXIT_MISMATCH;
        }
        return report.has(Status.UNTESTED) ? EXIT_UNTESTED : EXIT_SUCCESS;
    }
}
