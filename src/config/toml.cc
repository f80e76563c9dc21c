// No exception leaves this file. The functions return its message instead.
#include "config/toml.h"

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <exception>
#include <optional>
#include <sstream>
#include <string>

#include <toml++/toml.h>

// The value as text. False: no setting has a value of this type.
static bool value_text(const toml::node &value, std::string &out) {
    if (const auto *text = value.as_string()) {
        out = text->get();
        return out.find('\0') == std::string::npos;
    }
    if (const auto *number = value.as_integer()) {
        out = std::to_string(number->get());
        return true;
    }
    if (const auto *truth = value.as_boolean()) {
        out = truth->get() ? "true" : "false";
        return true;
    }
    return false;
}

static int line_of(const toml::node &value) {
    return static_cast<int>(value.source().begin.line);
}

static std::string line_at(const char *content, unsigned number) {
    std::istringstream lines(content);
    std::string line;
    for (unsigned i = 0; i < number; i++)
        std::getline(lines, line);
    return line;
}

static std::optional<toml::table> line_parsed(const std::string &line) {
    try {
        return toml::parse(line + "\n");
    } catch (const toml::parse_error &) {
        return std::nullopt;
    }
}

// The value of a line `key = value`, if it begins like no text, list or table of TOML. Otherwise empty.
static std::string bare_value(const std::string &line) {
    const size_t equals = line.find('=');
    const size_t first = equals == std::string::npos ? equals : line.find_first_not_of(" \t\r", equals + 1);
    if (first == std::string::npos || std::strchr("\"'[{#=", line[first]))
        return "";

    std::string value = line.substr(first);
    value.resize(std::min({value.find(" #"), value.find("\t#"), value.size()}));
    return value.substr(0, value.find_last_not_of(" \t\r") + 1);
}

// The key of a line that becomes TOML, with the same value, if that value is put into these quotes.
static std::optional<std::string> key_if_quoted(const std::string &line, char quote) {
    const std::string value = bare_value(line);
    if (value.empty() || line_parsed(line))
        return std::nullopt;

    const auto table = line_parsed(line.substr(0, line.find('=') + 1) + quote + value + quote);
    if (!table || table->size() != 1 || table->cbegin()->second.value_or(std::string()) != value)
        return std::nullopt;
    return std::string(table->cbegin()->first.str());
}

// Advice for characters that a web page or a word processor has put into the line. NULL: they are not the cause.
static const char *lookalike_advice(const std::string &line) {
    static const char space[] = "the line has a no-break space; replace it with a plain space";
    static const char quotes[] = "the line has typographic quotes; replace them with plain ones";
    static const struct {
        std::string_view typed;
        const char *plain, *advice;
    } lookalikes[] = {{"\u00a0", " ", space},   {"\u202f", " ", space},  {"\u201c", "\"", quotes},
                      {"\u201d", "\"", quotes}, {"\u201e", "\"", quotes}, {"\u2018", "'", quotes},
                      {"\u2019", "'", quotes}};

    std::string plain = line;
    const char *advice = nullptr;
    for (const auto &lookalike : lookalikes) {
        if (bare_value(line).rfind(lookalike.typed, 0) == 0 && !line_parsed(line))
            return lookalike.advice;

        for (size_t at; (at = plain.find(lookalike.typed)) != std::string::npos; advice = lookalike.advice)
            plain.replace(at, lookalike.typed.size(), lookalike.plain);
    }
    return !line_parsed(line) && line_parsed(plain) ? advice : nullptr;
}

static bool has_password(const std::string &line) {
    return strcasestr(line.c_str(), "passw") != nullptr;
}

// The description of toml++ quotes the input, so a line with a password gets a fixed text.
static std::string cause_of(const toml::parse_error &e, const std::string &line) {
    if (const char *advice = lookalike_advice(line))
        return advice;
    if (has_password(line))
        return "the line is not TOML; write a password once, in UTF-8 and in quotes: key = 'text'";

    if (key_if_quoted(line, '"'))
        return TOML_QUOTES_ADVICE;
    if (key_if_quoted(line, '\''))
        return "put the value in single quotes: key = '...'";
    return std::string(e.description());
}

// Parse the file and call read(table). An exception becomes the error text, unless explain(line, number) takes it.
template <typename Read, typename Explain>
static int file_read(const char *path, const char *content, char *error, size_t error_bytes, Read read, Explain explain) {
    try {
        read(toml::parse(std::string_view(content)));
        return 0;
    } catch (const toml::parse_error &e) {
        const auto line = static_cast<unsigned>(e.source().begin.line);
        if (explain(line_at(content, line), line))
            return 0;

        const std::string what = cause_of(e, line_at(content, line));
        if (line > 0)
            std::snprintf(error, error_bytes, "%s, line %u: %s", path, line, what.c_str());
        else
            std::snprintf(error, error_bytes, "%s: %s", path, what.c_str());
    } catch (const std::exception &e) {
        std::snprintf(error, error_bytes, "%s: %s", path, e.what());
    }
    return -1;
}

// Calls each for a value that is valid TOML. content is the whole file.
static void key_give(const char *content, const char *key, const toml::node &value, toml_key_fn *each, void *user) {
    std::string text;
    toml_form form = value.is_array() ? TOML_FORM_LIST : TOML_FORM_OTHER;
    if (value_text(value, text)) {
        form = TOML_FORM_GOOD;
    } else if (value.is_floating_point() || value.is_date() || value.is_time() || value.is_date_time()) {
        form = TOML_FORM_OTHER_TYPE;
        text = bare_value(line_at(content, value.source().begin.line));
    }
    each(user, key, form == TOML_FORM_GOOD || form == TOML_FORM_OTHER_TYPE ? text.c_str() : nullptr, form, line_of(value));
}

extern "C" int toml_read(const char *path, const char *content, toml_key_fn *each, void *user, char *error, size_t error_bytes) {
    const auto read = [&](const toml::table &table) {
        for (const auto &[key, value] : table)
            key_give(content, std::string(key.str()).c_str(), value, each, user);
    };

    // Only the caller can decide whether the setting would take the value in quotes.
    const auto explain = [&](const std::string &line, unsigned number) {
        const auto key = has_password(line) || lookalike_advice(line) ? std::nullopt : key_if_quoted(line, '"');
        if (key)
            each(user, key->c_str(), bare_value(line).c_str(), TOML_FORM_BARE, static_cast<int>(number));
        return key.has_value();
    };
    return file_read(path, content, error, error_bytes, read, explain);
}

static void rows_of(const toml::table &table, const char *topic, toml_row_fn *each, void *user) {
    for (const auto &[key, value] : table) {
        if (!topic && key.str() == "topics" && value.is_table())
            continue;
        const auto *text = value.as_string();
        const bool whole = text && text->get().find('\0') == std::string::npos;
        each(user, topic, std::string(key.str()).c_str(), whole ? text->get().c_str() : nullptr, line_of(value));
    }
}

extern "C" int toml_read_topics(const char *path, const char *content, toml_row_fn *each, void *user, char *error,
                                size_t error_bytes) {
    const auto read = [&](const toml::table &table) {
        const auto *topics = table["topics"].as_table();
        rows_of(table, nullptr, each, user);
        if (!topics)
            return;
        for (const auto &[name, value] : *topics) {
            const std::string topic(name.str());
            if (const auto *rows = value.as_table())
                rows_of(*rows, topic.c_str(), each, user);
            else
                each(user, nullptr, topic.c_str(), nullptr, line_of(value));
        }
    };
    return file_read(path, content, error, error_bytes, read, [](const std::string &, unsigned) { return false; });
}
